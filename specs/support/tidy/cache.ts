// Parsing all sources takes ten times as long as checking them, so a run reuses what the last one has parsed.
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { version } from '@swc/core';
import { parseSource, type Source } from './source.ts';

type Facts = Omit<Source, 'text'>;

const digest = (...parts: string[]) => createHash('sha1').update(parts.join('\0')).digest('hex');
const PARSER = digest(version, readFileSync(join(import.meta.dirname, 'source.ts'), 'utf8'));

/** The key covers all that `parseSource` depends on. `cacheFile` keeps only the entries of this call. */
export function parseSources(files: readonly Pick<Source, 'path' | 'text'>[], cacheFile: string): Source[] {
  const cached = readCache(cacheFile);
  const kept: Record<string, Facts> = {};
  const sources = files.map(({ path, text }) => {
    const key = digest(PARSER, path, text);
    const facts = cached[key] ?? { ...parseSource(path, text), text: undefined };
    kept[key] = facts;
    return { ...facts, text };
  });
  mkdirSync(dirname(cacheFile), { recursive: true });
  writeFileSync(cacheFile, JSON.stringify(kept));
  return sources;
}

/** A file that is missing, or that another run is writing, counts as empty. */
function readCache(file: string): Record<string, Facts> {
  try {
    return JSON.parse(readFileSync(file, 'utf8'));
  } catch {
    return {};
  }
}
