// Copies files of this computer into a container, which need not be running.
import { accessSync, constants, createReadStream, statSync } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import { pack } from 'tar-stream';
import { UsageError } from '../errors.ts';
import type { DockerCluster } from './cluster.ts';

/** Errors: a UsageError. */
export function checkIsReadable(file: string, advice = ''): void {
  try {
    accessSync(file, constants.R_OK);
    if (!statSync(file).isFile()) throw new Error('it is not a regular file');
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const reason = code === 'ENOENT' ? 'no such file or directory' : (code ?? message);
    throw new UsageError(`cannot read ${file}: ${reason}${advice}`);
  }
}

/** Only root can read the copy. `target` is an absolute path. Errors: `SETUP`, or a UsageError. */
export async function copyInto(
  { engine, options }: DockerCluster,
  container: string,
  file: string,
  target: string,
): Promise<void> {
  checkIsReadable(file);
  const archive = pack();
  const entry = archive.entry({ name: target.slice(1), mode: 0o600, size: statSync(file).size });
  await Promise.all([
    pipeline(createReadStream(file), entry).then(() => archive.finalize()),
    engine.call(['cp', '-', `${container}:/`], { input: archive, signal: options.signal }),
  ]);
}

/** Writes small files into the cluster's container, by absolute path. Only root can read them. Errors: `SETUP`. */
export async function writeInto(
  { engine, name, options }: DockerCluster,
  contents: ReadonlyMap<string, Buffer | string>,
): Promise<void> {
  if (contents.size === 0) return;
  const archive = pack();
  for (const [path, content] of contents) archive.entry({ name: path.slice(1), mode: 0o600 }, content);
  archive.finalize();
  await engine.call(['cp', '-', `${name}:/`], { input: archive, signal: options.signal });
}
