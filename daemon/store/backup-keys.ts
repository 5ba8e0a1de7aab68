// The files that a backup carries so that existing kubeconfigs and joined computers work after a restore: the cluster's
// keys, and the ports that clients know.
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { isKeyFile, readKeyFiles } from '../nats-server/key-files.ts';
import { readPlan, type StateDirectory } from '../state/state-directory.ts';

/** A computer has the cluster's keys if it has one of these: the NATS seeds, or the API's secret on your own NATS. */
const ROOT_KEY_FILES = ['nats/trust.json', 'api.key'];
/** The ports that kubeconfigs and joined computers have stored. */
const PORT_FILES = ['nats/access.json', 'api.port'];
/** Without the password of the routes, former members cannot connect to a restored cluster. */
const ROUTE_KEY = 'nats/route.key';

/** File contents by path, relative to the state directory. */
export type BackupKeys = Readonly<Record<string, string>>;

export function isBackupKeyFile(path: string): boolean {
  if (ROOT_KEY_FILES.includes(path) || PORT_FILES.includes(path)) return true;
  return path !== ROUTE_KEY && path.startsWith('nats/') && isKeyFile(path.slice('nats/'.length));
}

/** Errors: `SETUP` if the directory does not have this cluster's keys. */
export function readBackupKeys(paths: StateDirectory, cluster: string): BackupKeys {
  const at = (path: string) => join(paths.directory, path);
  if (readPlan(paths)?.cluster !== cluster || !ROOT_KEY_FILES.some((path) => existsSync(at(path))))
    throw new TroupeError(
      'SETUP',
      `${paths.directory} does not have the keys of cluster "${cluster}": ` +
        'run this on a machine that has them, with its --directory',
    );
  // The port and password of an embedded cluster's server belong to its directory.
  if (readPlan(paths)?.embedded) return { 'api.key': readFileSync(paths.apiKey, 'utf8') };
  const serverKeys = Object.keys(readKeyFiles(paths.nats)).map((name) => `nats/${name}`);
  const found = [...serverKeys, ...ROOT_KEY_FILES, ...PORT_FILES].filter(
    (path) => isBackupKeyFile(path) && existsSync(at(path)),
  );
  return Object.fromEntries(found.map((path) => [path, readFileSync(at(path), 'utf8')]));
}

/** Keys that exist are never replaced: they may be newer than the backup, and their revocations may be too. */
export async function restoreKeys(
  { directory }: StateDirectory,
  keys: BackupKeys,
): Promise<'restored' | 'same' | 'different'> {
  const existing = ROOT_KEY_FILES.find((path) => existsSync(join(directory, path)));
  if (existing)
    return readFileSync(join(directory, existing), 'utf8') === keys[existing] ? 'same' : 'different';
  // The root keys are written last, so that an interrupted restore can be repeated.
  const isRoot = (path: string) => Number(ROOT_KEY_FILES.includes(path));
  for (const path of Object.keys(keys).sort((left, right) => isRoot(left) - isRoot(right))) {
    mkdirSync(dirname(join(directory, path)), { recursive: true, mode: 0o700 });
    await writeDurably(join(directory, path), keys[path]!);
  }
  return 'restored';
}
