// Converts a stopped store to a new encryption key, by encrypting each of its data keys again (decision 65). Each file
// is replaced atomically, so an interrupted conversion continues at the next start.
import { readdir, readFile } from 'node:fs/promises';
import { join, sep } from 'node:path';
import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import { TroupeError } from '../../schemas/errors.ts';
import {
  type EncryptionKey,
  previousStoreKey,
  recordStoreKey,
  serverKeyOf,
  storeKey,
} from '../nats-server/encryption.ts';
import { serverPaths } from '../nats-server/index.ts';
import { rewrapKey } from '../nats-server/key-wrapping.ts';

/** Does nothing unless a rotation is pending. Errors: those of {@link convertedKeyFiles}. */
export async function convertStore(directory: string): Promise<void> {
  const previous = previousStoreKey(directory);
  if (!previous) return;
  const next = storeKey(directory)!;
  for (const [path, content] of await convertedKeyFiles(directory, previous, next))
    await writeDurably(path, content);
  await recordStoreKey(directory, next);
}

/**
 * The new content of each key file that still uses `previous`. It writes nothing, so the server may be running. Errors:
 * `SETUP` if neither key decrypts a file.
 */
export async function convertedKeyFiles(
  directory: string,
  previous: EncryptionKey,
  next: EncryptionKey,
): Promise<Map<string, Buffer>> {
  const root = join(serverPaths(directory).store, 'jetstream');
  const [from, to] = [serverKeyOf(previous), serverKeyOf(next)];
  const converted = new Map<string, Buffer>();
  for (const name of await keyFilesIn(root)) {
    const path = join(root, name);
    const file = await readFile(path).catch(unlessMissing);
    if (!file?.length) continue;
    const context = contextOf(name.split(sep));
    const content = rewrapKey(file, context, from, to);
    if (content) converted.set(path, content);
    else if (!rewrapKey(file, context, to, to))
      throw new TroupeError(
        'SETUP',
        `cannot change the encryption key: ${path} is damaged, or has a format that this release does not know`,
      );
  }
  return converted;
}

/** Relative paths. nats-server hides a folder while it deletes it. */
async function keyFilesIn(root: string, folder = ''): Promise<string[]> {
  const entries = await readdir(join(root, folder), { withFileTypes: true }).catch(unlessMissing);
  const names: string[] = [];
  for (const entry of entries ?? []) {
    const name = join(folder, entry.name);
    if (entry.name.startsWith('.')) continue;
    if (entry.isDirectory()) names.push(...(await keyFilesIn(root, name)));
    else if (name.endsWith('.key')) names.push(name);
  }
  return names;
}

function unlessMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT') throw error;
  return undefined;
}

/** The path is `ACCOUNT/streams/STREAM/…`, or `ACCOUNT/_js_/GROUP/…` for a Raft log. */
function contextOf(path: readonly string[]): string {
  const [account, kind, store, child] = path;
  const scope = kind === '_js_' ? store : account;
  const file = path.at(-1)!;
  if (file !== 'meta.key') return `${scope}${path.at(-3)}:${Number.parseInt(file, 10)}`;
  return `${scope}${child === 'obs' ? `${store}.` : ''}${path.at(-2)}`;
}
