// The key files that every member of a cluster holds in its server directory. A joining member receives a copy from a
// running one, and derives the rest from it: its server certificate, its credentials and the API's certificates.
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import { TroupeError } from '../../schemas/errors.ts';

/** The NKey seeds, the NATS certificate authority (absent on loopback), and the password of the routes. */
const KEY_FILES = ['trust.json', 'ca.crt', 'ca.key', 'route.key'];
/** The account JWTs hold the revocations. A member without them would issue newer JWTs that revoke nothing. */
const ACCOUNT_FILE = /^accounts\/A[A-Z2-7]{55}\.jwt$/;

/** File contents by path, relative to the server directory. */
export type KeyFiles = Readonly<Record<string, string>>;

export const isKeyFile = (name: string): boolean => KEY_FILES.includes(name) || ACCOUNT_FILE.test(name);

export function readKeyFiles(directory: string): KeyFiles {
  const folder = join(directory, 'accounts');
  const accounts = existsSync(folder) ? readdirSync(folder).map((name) => `accounts/${name}`) : [];
  const names = [...KEY_FILES, ...accounts].filter(
    (name) => isKeyFile(name) && existsSync(join(directory, name)),
  );
  return Object.fromEntries(names.map((name) => [name, readFileSync(join(directory, name), 'utf8')]));
}

/** Errors: `SETUP`, with nothing written, if this release does not know one of the files. */
export async function saveKeyFiles(directory: string, files: KeyFiles): Promise<void> {
  const unknown = Object.keys(files).find((name) => !isKeyFile(name));
  if (unknown !== undefined)
    throw new TroupeError('SETUP', `unknown key file ${JSON.stringify(unknown)}: upgrade Troupe here`);
  for (const [name, text] of Object.entries(files)) {
    const path = join(directory, name);
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    await writeDurably(path, text);
  }
}
