// Keeps an older nats-server from a store that it would misread. It takes such a store for damaged, and can drop its
// messages. The same store can meet another program at each start, because PATH and HOME select it.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import { compareVersions } from '../nats/features.ts';
import { type ServerPaths, writePrivate } from './configuration.ts';
import { INSTALL_ADVICE } from './install-advice.ts';
import { isLocalStoreFolder } from './local-directory.ts';

/**
 * The oldest release to which the upgrade guide of each minor version allows a downgrade. The guides cover one step,
 * so a store stays bound to the newest version that has used it. A version that is not listed allows none.
 */
const OLDEST_DOWNGRADE: Readonly<Record<string, string>> = {
  '2.10': '2.9.22',
  '2.11': '2.10.0',
  '2.12': '2.11.9',
  '2.14': '2.12.0',
  '2.15': '2.14.7',
};
const RECORD = 'nats-server.version';
const LOGGED_VERSION = /\[INF\] +Version: +(\d+\.\d+)\./;

/** It moves and is erased with the store. That of a local store is where earlier releases read it. */
function recordPath({ directory, store }: ServerPaths): string {
  return join(isLocalStoreFolder(directory) ? directory : store, RECORD);
}

const textOf = (path: string): string => orElse('', () => readFileSync(path, 'utf8').trim());

/** The newest minor version that has used the store, or `0`. */
function newestVersion(paths: ServerPaths): string {
  if (!existsSync(join(paths.store, 'jetstream'))) return '0';
  const recorded = textOf(recordPath(paths)) || '0';
  // COMPAT(0.11.0): it records the version only for a local store, but the log is that of the last server.
  const logged = LOGGED_VERSION.exec(textOf(paths.log))?.[1] ?? '0';
  return compareVersions(logged, recorded) > 0 ? logged : recorded;
}

/** Errors: `SETUP` if `program` must not open the store. */
export function checkServerVersion(paths: ServerPaths, program: string, version: string): void {
  const newest = newestVersion(paths);
  const oldest = OLDEST_DOWNGRADE[newest] ?? newest;
  if (compareVersions(version, oldest) >= 0) return;
  throw new TroupeError(
    'SETUP',
    `nats-server ${newest} has used ${paths.directory}, and ${program} is ${version}, which could damage it: ` +
      `set NATS_SERVER to the path of ${oldest} or later. To get one, ${INSTALL_ADVICE}`,
  );
}

/** Call with the lock, before the server starts. Errors: those of {@link checkServerVersion}. */
export function recordServerVersion(paths: ServerPaths, program: string, version: string): void {
  checkServerVersion(paths, program, version);
  const own = version.split('.', 2).join('.');
  const earlier = newestVersion(paths);
  const newest = compareVersions(earlier, own) > 0 ? earlier : own;
  if (textOf(recordPath(paths)) !== newest) writePrivate(recordPath(paths), `${newest}\n`);
}
