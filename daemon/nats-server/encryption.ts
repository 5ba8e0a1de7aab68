// The key for JetStream's encryption at rest. The server's directory records the key file's path and a fingerprint,
// never the key. The key is checked before nats-server starts, because a server with the wrong key skips the streams
// that it cannot decrypt and looks empty.
import { hkdfSync } from 'node:crypto';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import { TroupeError } from '../../schemas/errors.ts';

const MIN_KEY_BYTES = 32;
const MAX_KEY_BYTES = 4_096;

export interface EncryptionKey {
  /** Absolute path of the key file. */
  readonly file: string;
  /** Identifies the key without revealing it. */
  readonly fingerprint: string;
  /** An independent 256-bit key for each purpose. */
  derive(purpose: 'store' | 'backup'): Buffer;
}

/** Trailing whitespace is not part of the key. Errors: `SETUP` if the file is missing, not private or too short. */
export function readKeyFile(path: string): EncryptionKey {
  const file = resolve(path);
  let secret: Buffer;
  try {
    const stats = statSync(file);
    if (!stats.isFile() || stats.size > MAX_KEY_BYTES)
      throw new Error(`it must be a regular file of at most ${MAX_KEY_BYTES} bytes`);
    if (stats.mode & 0o007) throw new Error('other users can access it (run chmod 600 on it)');
    secret = Buffer.from(readFileSync(file, 'latin1').replace(/[ \t\r\n]+$/, ''), 'latin1');
    if (secret.length < MIN_KEY_BYTES) throw new Error(`it must hold at least ${MIN_KEY_BYTES} random bytes`);
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    const reason = code === 'ENOENT' ? 'it does not exist' : message;
    throw new TroupeError('SETUP', `cannot use the encryption key file ${file}: ${reason}`, { cause });
  }
  const derive = (purpose: string) => Buffer.from(hkdfSync('sha256', secret, 'troupe', purpose, 32));
  return { file, fingerprint: derive('fingerprint').toString('hex'), derive };
}

const settingsPath = (directory: string): string => join(directory, 'encryption.json');

/**
 * The key of the store in a server's directory, or undefined if it is not encrypted. `keyFile` overrides the recorded
 * path. Errors: `SETUP` if the key is missing or wrong.
 */
export function storeKey(directory: string, keyFile?: string): EncryptionKey | undefined {
  const path = settingsPath(directory);
  if (!existsSync(path)) return undefined;
  try {
    const recorded = JSON.parse(readFileSync(path, 'utf8')) as RecordedKey;
    const key = readKeyFile(keyFile ?? recorded.file);
    if (key.fingerprint === recorded.fingerprint) return key;
    throw new TroupeError('SETUP', `${key.file} holds a different key`);
  } catch (cause) {
    const reason = cause instanceof TroupeError ? cause.message : `${path} is unreadable`;
    const advice = 'Nothing was changed. Pass the original key with --encryption-key-file.';
    throw new TroupeError('SETUP', `the store in ${directory} is encrypted: ${reason}. ${advice}`, { cause });
  }
}

type RecordedKey = Omit<EncryptionKey, 'derive'>;

/** The key that the store is being converted from, if any. Errors: `SETUP` if it is missing or wrong. */
export function previousStoreKey(directory: string): EncryptionKey | undefined {
  const path = settingsPath(directory);
  if (!existsSync(path)) return undefined;
  const { previous } = JSON.parse(readFileSync(path, 'utf8')) as { previous?: RecordedKey };
  const key = previous && readKeyFile(previous.file);
  if (key?.fingerprint === previous?.fingerprint) return key;
  throw new TroupeError('SETUP', `${key!.file} must hold the previous key until the rotation has finished`);
}

/** Records the key file, so that every later server in this directory starts with this key. */
export function recordStoreKey(
  directory: string,
  key: EncryptionKey,
  previous?: EncryptionKey,
): Promise<void> {
  const recorded = ({ file, fingerprint }: EncryptionKey): RecordedKey => ({ file, fingerprint });
  const settings = { ...recorded(key), previous: previous && recorded(previous) };
  return writeDurably(settingsPath(directory), `${JSON.stringify(settings, null, 2)}\n`);
}

/** The value of nats-server's `key` setting. */
export const serverKeyOf = (key: EncryptionKey): string => key.derive('store').toString('hex');

/** The environment variable from which nats-server reads the key of the store. */
export function storeKeyEnvironment(directory: string): Record<string, string> {
  const key = storeKey(directory);
  return key ? { TROUPE_STORE_KEY: `"${serverKeyOf(key)}"` } : {};
}
