// Writes the verified patches of a check to plain manifest files, in the encoding that each file has.
import { constants, existsSync } from 'node:fs';
import { access, readFile, writeFile } from 'node:fs/promises';
import type { Finding } from '../../lab/check/findings.ts';
import type { CheckInput } from '../../lab/check/input.ts';
import { patchedTexts } from '../../lab/check/patched-text.ts';
import { UsageError } from '../errors.ts';
import { isRendered } from './render.ts';

export function checkFixable(paths: readonly string[]): void {
  const other = paths.find((path) => isRendered(path) || !existsSync(path));
  if (other) throw new UsageError(`--fix changes only plain manifest files, which "${other}" is not`);
}

/**
 * Resolves to a line for each finding that has a patch. The patches were verified together, so no file is written
 * unless all can be. Errors: a UsageError.
 */
export async function fixFiles(findings: readonly Finding[], input: CheckInput): Promise<string[]> {
  const verified = findings.filter(({ patch }) => patch?.fixed);
  const contents = new Map<string, Buffer>();
  for (const [file, text] of patchedTexts(input, verified)) {
    await access(file, constants.W_OK).catch(({ code }: NodeJS.ErrnoException) => {
      throw new UsageError(`nothing was fixed, because ${file} cannot be written: ${code}`);
    });
    const bytes = await readFile(file);
    if (!bytes.equals(encodedLike(bytes, input.texts.get(file)!)))
      throw new UsageError(`nothing was fixed, because ${file} changed during the check`);
    contents.set(file, encodedLike(bytes, text));
  }
  // Writing in place keeps the owner, the mode and the links of a file.
  for (const [file, bytes] of contents) await writeFile(file, bytes);
  const lines = findings.flatMap(({ id, workload, file, patch }) => {
    if (!patch) return [];
    return patch.fixed
      ? `Fixed: ${id} of ${workload} in ${file}`
      : `Not fixed: ${id} of ${workload}: ${patch.reason}`;
  });
  return lines.length > 0 ? lines : ['No finding has a patch'];
}

function encodedLike(original: Buffer, text: string): Buffer {
  const mark = /^(efbbbf|fffe|feff)/.exec(original.toString('hex', 0, 3))?.[0];
  if (!mark) return Buffer.from(text);
  const bytes = Buffer.from(`\uFEFF${text}`, mark === 'efbbbf' ? 'utf8' : 'utf16le');
  return mark === 'feff' ? bytes.swap16() : bytes;
}
