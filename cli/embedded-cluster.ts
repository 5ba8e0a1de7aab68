// Finds the private nats-server of a program that calls `startCluster({ nats: 'embedded', directory })`. It has no
// context file, so a command reads the server's own files.
import { existsSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { type Context, type ContextChoice, DEFAULT_CLUSTER } from '../daemon/context.ts';
import { isServing } from '../daemon/nats-server/nats-server.ts';
import { isSameFile, lastServerDirectory, lastSetting } from '../daemon/state/former-path.ts';
import { readPlan, statePaths } from '../daemon/state/state-directory.ts';
import { serverProcesses } from '../daemon/supervision/roles.ts';
import { readSavedSettings, serverPaths } from '../messaging/nats-server/configuration.ts';
import { isLocalStoreFolder } from '../messaging/nats-server/local-directory.ts';
import { orElse, TroupeError } from '../schemas/errors.ts';
import { givenConnectionFlag } from './connection-flags.ts';
import { UsageError } from './errors.ts';

export interface EmbeddedCluster {
  readonly runtime: 'containerd' | 'simulated';
  readonly natsDirectory: string;
  readonly cluster: string;
}

/** A directory has a store for each runtime that has used it, and a running one is preferred. */
export function embeddedClusterIn(directory: string): EmbeddedCluster | undefined {
  const paths = statePaths(directory);
  if (existsSync(paths.context) || isLocalStoreFolder(directory)) return undefined;
  const plan = readPlan(paths);
  if (plan && !plan.embedded) return undefined;
  const stores = [paths.nats, paths.directory].filter(
    (folder) => readSavedSettings(serverPaths(folder))?.credentials && !existsSync(serverPaths(folder).seeds),
  );
  const natsDirectory = stores.find(isServed) ?? stores[0];
  if (!natsDirectory) return undefined;
  return {
    runtime: natsDirectory === paths.nats ? 'containerd' : 'simulated',
    natsDirectory,
    cluster: lastSetting(natsDirectory, 'server_name')?.replace(/^troupe-/, '') ?? DEFAULT_CLUSTER,
  };
}

/** A copy has the port and the password of its original, so a response on that port would prove nothing. */
function isServed(natsDirectory: string): boolean {
  const used = lastServerDirectory(natsDirectory);
  if (used === undefined || !isSameFile(used, natsDirectory)) return false;
  return serverProcesses(used).length > 0 || orElse(false, () => isServing(used));
}

/**
 * `path` is the directory, or the context file that it would have. Returns undefined if it has no embedded cluster.
 * Errors: `SETUP` if that cannot be reached.
 */
export function embeddedContext(
  path: string,
  choice: ContextChoice,
): (EmbeddedCluster & { readonly context: Context }) | undefined {
  const directory = basename(path) === 'context.json' ? dirname(path) : path;
  const found = embeddedClusterIn(directory);
  if (!found && !readPlan(statePaths(directory))?.embedded) return undefined;
  const name = `the embedded cluster in ${directory}`;
  if (!found)
    throw new TroupeError('SETUP', `${name} has no private nats-server: start it with nats: "embedded"`);
  const flag = (choice.server && '--server') || (choice.user && '--user') || givenConnectionFlag(choice);
  if (flag) throw new UsageError(`${flag} cannot be used with ${name}`);
  if (!isServed(found.natsDirectory))
    throw new TroupeError('SETUP', `${name} is not running: start its program, and try again`);
  const { port, credentials } = readSavedSettings(serverPaths(found.natsDirectory))!;
  const cluster = choice.cluster ?? found.cluster;
  return { ...found, context: { cluster, server: `nats://127.0.0.1:${port}`, ...credentials } };
}
