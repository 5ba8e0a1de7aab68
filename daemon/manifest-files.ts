// Reads the manifest files at a path, for the `-f` of a command and for `startLab`.

import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { readFileUpTo, readFileUpToSync } from '../messaging/system/read-file.ts';
import { TroupeError } from '../schemas/errors.ts';
import { MAX_MANIFEST_BYTES } from '../schemas/manifest.ts';
import { decodeText } from '../schemas/yaml/encoding.ts';
import { UsageError } from './usage-error.ts';

export const MANIFEST_NAME = /\.(ya?ml|json)$/;

interface ManifestFile {
  readonly name: string;
  readonly text: string;
}

/** Reads a file, or the manifests of a directory. Errors: a UsageError, `TOO_LARGE`. */
export async function readManifestFiles(path: string, recursive: boolean): Promise<ManifestFile[]> {
  const found = await stat(path).catch((cause: NodeJS.ErrnoException) => {
    if (cause.code === 'ENOENT') throw new UsageError(`the path "${path}" does not exist`);
    throw new UsageError(`the path "${path}" cannot be accessed: ${cause.code}`);
  });
  const files = found.isDirectory() ? await listManifestFiles(path, recursive) : [path];
  if (files.length === 0) {
    const text = 'error reading';
    throw new UsageError(`${text} [${path}]: recognized file extensions are [.json .yaml .yml]`);
  }
  // One at a time, because a directory can have more files than a process may open.
  const sources: ManifestFile[] = [];
  for (const name of files) sources.push(sourceOf(name, await readBytes(name)));
  return sources;
}

/** Decodes the text lazily, so that a file in the wrong encoding does not prevent the others from being read. */
export function sourceOf(name: string, bytes: Uint8Array): ManifestFile {
  return {
    name,
    get text() {
      return decodeText(bytes, name);
    },
  };
}

async function listManifestFiles(directory: string, recursive: boolean): Promise<string[]> {
  const entries = await readdir(directory, { withFileTypes: true });
  const files: string[] = [];
  for (const entry of entries.sort((left, right) => (left.name < right.name ? -1 : 1))) {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) {
      if (recursive) files.push(...(await listManifestFiles(path, true)));
    } else if (MANIFEST_NAME.test(entry.name)) files.push(path);
  }
  return files;
}

async function readBytes(path: string): Promise<Uint8Array> {
  try {
    return await readFileUpTo(path, MAX_MANIFEST_BYTES);
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    if (code === 'TOO_LARGE') throw new TroupeError('TOO_LARGE', `error parsing ${path}: ${message}`);
    throw new UsageError(`open ${path}: ${code}`);
  }
}

/** The text of a file that a step of a scenario names. Errors: `TOO_LARGE`, and those of `open` and `read`. */
export function readStepFile(path: string, name = path): string {
  return decodeText(readFileUpToSync(path, MAX_MANIFEST_BYTES), name);
}
