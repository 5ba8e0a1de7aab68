// Decides whether a command addresses the store of a program that calls `serve({ directory })`.
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type ContextChoice, contextPath, DEFAULT_CLUSTER } from '../daemon/context.ts';
import { clustersIn, isLocalStore, isOwnLocalStore } from '../messaging/nats-server/local-directory.ts';
import { orElse } from '../schemas/errors.ts';
import { givenConnectionFlag } from './connection-flags.ts';
import { UsageError } from './errors.ts';
import type { Io } from './io.ts';

export interface ChosenStore {
  readonly directory: string;
  readonly cluster: string;
}

/**
 * The store that `--context-file` or the command's `--directory` names. Without them, that of the current project,
 * provided that nothing else selects a server and this computer has no such cluster, not even a stopped one.
 */
export function chooseLocalStore(
  choice: ContextChoice,
  env: Io['env'],
  directory?: string,
): ChosenStore | undefined {
  const cluster = choice.cluster ?? env.TROUPE_CLUSTER;
  const flag = (choice.server && '--server') || (choice.user && '--user') || givenConnectionFlag(choice);
  const named = choice.contextFile ?? directory;
  if (named !== undefined) {
    if (!isLocalStore(named)) return undefined;
    if (flag) throw new UsageError(`${flag} cannot be used with the local store in ${named}`);
    return { directory: named, cluster: cluster ?? onlyCluster(named) };
  }
  if (flag || env.TROUPE_SERVER || env.NATS_URL || env.NATS_CONTEXT) return undefined;
  const context = contextPath(cluster ?? DEFAULT_CLUSTER, env);
  if (existsSync(context) || existsSync(join(dirname(context), 'up.json'))) return undefined;
  const found = orElse([], projectStores).filter((one) => !cluster || clustersIn(one).includes(cluster));
  if (found.length > 1)
    throw new UsageError(`there are local stores in ${found.join(' and ')}: pass one to --context-file`);
  return found[0] === undefined
    ? undefined
    : { directory: found[0], cluster: cluster ?? onlyCluster(found[0]) };
}

function onlyCluster(directory: string): string {
  const names = orElse([], () => clustersIn(directory));
  if (names.length === 0 || names.includes(DEFAULT_CLUSTER)) return DEFAULT_CLUSTER;
  if (names.length === 1) return names[0]!;
  throw new UsageError(`the store in ${directory} has the clusters ${names.join(' and ')}: pass --cluster`);
}

/** The stores in the working directory, or else beside the nearest package.json. */
export function projectStores(): string[] {
  let folder = process.cwd();
  const here = storesIn(folder);
  if (here.length > 0) return here;
  while (!existsSync(join(folder, 'package.json'))) {
    if (folder === dirname(folder)) return [];
    folder = dirname(folder);
  }
  return storesIn(folder);
}

function storesIn(folder: string): string[] {
  return ['.', ...readdirSync(folder)].map((name) => join(folder, name)).filter(isOwnLocalStore);
}
