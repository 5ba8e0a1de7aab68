// Finds the manifests that a command does not read: in subdirectories, or with an extension such as `.YAML`.
import { readdir, readFile, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { MANIFEST_NAME } from '../../daemon/manifest-files.ts';
import { LAB_API_VERSION } from '../../lab/check/input.ts';
import { MAX_MANIFEST_BYTES } from '../../schemas/manifest.ts';
import { decodeText } from '../../schemas/yaml/encoding.ts';
import { isRendered } from './render.ts';

const API_VERSION = /\bapiVersion["']?\s*:\s*["']?([^\s"',}]*)/g;

/** Resolves to names in the directory `path`. What `given` names is read anyway, and does not count. */
export async function skippedNames(
  path: string,
  given: readonly string[],
  recursive = false,
): Promise<string[]> {
  if (path === '-' || isRendered(path)) return [];
  const read = new Set(given.map((one) => resolve(one)));
  const names: string[] = [];
  for (const entry of await entriesOf(path, read)) {
    const { name } = entry;
    const inner = join(path, name);
    if (!entry.isDirectory()) {
      if (!MANIFEST_NAME.test(name) && (await isManifest(inner).catch(() => false))) names.push(name);
    } else if (recursive)
      names.push(...(await skippedNames(inner, given, true)).map((one) => join(name, one)));
    else if (await hasManifest(inner, read)) names.push(name);
  }
  return names.sort();
}

/** Empty for a file. Hidden directories and packages belong to other tools. */
async function entriesOf(directory: string, read: ReadonlySet<string>) {
  const entries = await readdir(directory, { withFileTypes: true }).catch(() => []);
  return entries.filter(
    ({ name }) => !name.startsWith('.') && name !== 'node_modules' && !read.has(resolve(directory, name)),
  );
}

async function hasManifest(directory: string, read: ReadonlySet<string>): Promise<boolean> {
  for (const entry of await entriesOf(directory, read)) {
    const path = join(directory, entry.name);
    if (await (entry.isDirectory() ? hasManifest(path, read) : isManifest(path).catch(() => false)))
      return true;
  }
  return false;
}

/** It does not parse the file, so that a template or a broken manifest counts too. Scenarios do not. */
async function isManifest(path: string): Promise<boolean> {
  if (!MANIFEST_NAME.test(path.toLowerCase())) return false;
  const stats = await stat(path);
  if (!stats.isFile() || stats.size > MAX_MANIFEST_BYTES) return false;
  const text = decodeText(await readFile(path), path);
  return [...text.matchAll(API_VERSION)].some(([, version]) => version !== LAB_API_VERSION);
}
