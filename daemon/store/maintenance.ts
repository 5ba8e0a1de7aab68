// Opens a stopped private store on a temporary loopback port, so that no host or node sees it while it is checked or
// rewritten.
import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { connectNats } from '../../messaging/nats/index.ts';
import { syncTree } from '../../messaging/nats-server/durable-file.ts';
import type { Clock } from '../../messaging/ports.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { isReplicated } from '../members/list.ts';
import { type NatsServer, serverPaths, startNatsServer } from '../nats-server/index.ts';
import { type StoreAccess, streamName } from './object-stream.ts';

const WRITE_TIMEOUT_MS = 30_000;

export interface PrivateStore {
  /** The private nats-server's directory, as an absolute path. */
  readonly directory: string;
  readonly cluster: string;
  readonly clock: Clock;
  /** Where nats-server is looked up. Default: the environment of this process. */
  readonly environment?: NodeJS.ProcessEnv;
}

type Work<T> = (access: StoreAccess) => Promise<T>;

/** Runs `work` on a connection of its own. `url` may list several servers, separated by commas. */
export async function withConnection<T>(
  { cluster, clock }: Pick<PrivateStore, 'cluster' | 'clock'>,
  { url, credentials }: Pick<NatsServer, 'url' | 'credentials'>,
  work: Work<T>,
): Promise<T> {
  const { bus, store, close } = await connectNats({
    ...credentials,
    servers: url.split(','),
    name: 'troupe-store',
    writeTimeoutMs: WRITE_TIMEOUT_MS,
    clock,
    random: systemRandom(),
    trace: silentTrace,
  });
  return work({ bus, store, clock, cluster }).finally(close);
}

export function startMaintenanceServer({
  directory,
  cluster,
  clock,
  environment,
}: PrivateStore): Promise<NatsServer> {
  return startNatsServer({
    directory,
    clock,
    environment,
    trust: { cluster, members: [] },
    maintenance: true,
  });
}

/** When this resolves, the server has stopped and the stream's files are synced. */
export async function withMaintenanceServer<T>(store: PrivateStore, work: Work<T>): Promise<T> {
  checkIsStandalone(store);
  const server = await startMaintenanceServer(store);
  const result = await withConnection(store, server, work).finally(() => server.stop());
  const folder = await streamFolder(store);
  if (folder) await syncTree(folder);
  return result;
}

/** Where JetStream keeps a stream, by default that of the objects, if that folder exists. */
export function streamFolder(
  { directory, cluster }: Pick<PrivateStore, 'directory' | 'cluster'>,
  stream = streamName(cluster),
): Promise<string | undefined> {
  return accountFolder(directory, 'streams', stream);
}

/** Where JetStream keeps the log and snapshots of a Raft group, if that folder exists. */
export function raftFolder({ directory }: PrivateStore, group: string): Promise<string | undefined> {
  return accountFolder(directory, '_js_', group);
}

async function accountFolder(directory: string, ...path: string[]): Promise<string | undefined> {
  const root = join(serverPaths(directory).store, 'jetstream');
  const accounts = existsSync(root) ? await readdir(root) : [];
  return accounts.map((account) => join(root, account, ...path)).find(existsSync);
}

/** Errors: `SETUP` for a replica, which cannot be opened or changed without the others. */
export function checkIsStandalone({ directory }: PrivateStore): void {
  if (!isReplicated(directory)) return;
  const fix = 'stop the other members and run "troupe member reset" first';
  throw new TroupeError(
    'SETUP',
    `the store in ${directory} is replicated, and cannot be changed on one member: ${fix}`,
  );
}
