// The files of a local store. All are in one private folder, so the user's directory can hold other files too.
import { existsSync, mkdirSync, readdirSync, realpathSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TroupeError } from '../../schemas/errors.ts';
import { prepareDirectory, type ServerPaths, serverPaths } from './configuration.ts';

const FOLDER = 'troupe-store';
/** The first file of a store, which tells it from a user's folder of the same name. */
const MARKER = '.local-store';
/** The extension of an empty file for each `cluster` name that `serve` has used. */
const CLUSTER = '.cluster';

export function isLocalStore(directory: string): boolean {
  try {
    return statSync(join(directory, FOLDER, MARKER)).isFile();
  } catch (error) {
    // Another user's store cannot be read.
    return (error as NodeJS.ErrnoException).code === 'EACCES' && existsSync(join(directory, FOLDER));
  }
}

export const localStoreFolder = (directory: string): string => join(directory, FOLDER);

/** True for the private folder of a local store. */
export function isLocalStoreFolder(folder: string): boolean {
  return existsSync(join(folder, MARKER));
}

export function isOwnLocalStore(directory: string): boolean {
  return isLocalStore(directory) && statSync(join(directory, FOLDER)).uid === process.geteuid?.();
}

export function clustersIn(directory: string): string[] {
  const files = readdirSync(join(directory, FOLDER)).filter((name) => name.endsWith(CLUSTER));
  return files.map((name) => name.slice(0, -CLUSTER.length));
}

/** Creates what is missing. Errors: `SETUP`, and those of the file system. */
export function prepareLocalStore(directory: string, cluster: string | undefined): ServerPaths {
  if (!isLocalStore(directory)) refuseOtherStores(directory);
  // A server of root would write files that the owner's next server cannot open.
  else if (!isOwnLocalStore(directory))
    throw new TroupeError('SETUP', `the store in ${directory} belongs to another user: run as that user`);
  mkdirSync(join(directory, FOLDER), { recursive: true, mode: 0o700 });
  const paths = serverPaths(realpathSync.native(join(directory, FOLDER)));
  const create = (name: string, text: string) => {
    const path = join(paths.directory, name);
    if (!existsSync(path)) writeFileSync(path, text, { mode: 0o600, flush: true });
  };
  create(MARKER, '');
  prepareDirectory(paths);
  create('.gitignore', '*\n');
  if (cluster !== undefined) create(cluster + CLUSTER, '');
  return paths;
}

/** An empty store beside another one would look as if the actors were lost. */
function refuseOtherStores(directory: string): void {
  const has = (...names: string[]) => names.some((name) => existsSync(join(directory, name)));
  const refuse = (holds: string, owner: string) => {
    const fix = `choose another directory, or start that ${owner} and connect with the option nats`;
    throw new TroupeError('SETUP', `${directory} holds ${holds}: ${fix}`);
  };
  if (has('up.json', 'nats/access.json', 'nats/trust.json')) refuse('the state of a cluster', 'cluster');
  if (has('jetstream')) refuse('the store of another nats-server', 'server');
  // Another process may be creating the store, so the marker is checked after the other files.
  if (has(FOLDER) && readdirSync(join(directory, FOLDER)).length > 0 && !isLocalStore(directory))
    throw new TroupeError(
      'SETUP',
      `${join(directory, FOLDER)} is not a local store: choose another directory`,
    );
}
