// Runs a cluster of private nats-servers on this computer, for specs, benchmarks and labs. Each server has its own
// directory. They use passwords, or signed credentials whose keys are stored next to them. One private file keeps their
// shared settings between starts. Startup completes when all routes are connected and JetStream has a leader.
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { decode } from '../../messaging/envelope.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import type { Login } from '../../messaging/nats/options.ts';
import {
  type Credentials,
  newCredentials,
  type Password,
  serverPaths,
  writePrivate,
} from '../../messaging/nats-server/configuration.ts';
import { fetchServerInfo, freePort, polling } from '../../messaging/nats-server/process.ts';
import type { Member } from '../../messaging/permissions.ts';
import type { Clock } from '../../messaging/ports.ts';
import { poll, retry } from '../../messaging/retry.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { type NatsServer, type NatsServerOptions, startNatsServer } from './nats-server.ts';
import { issueTrust, prepareTrust } from './trust-files.ts';

const READY_MS = 30_000;
const REQUEST_TIMEOUT_MS = 1_000;
const ATTEMPTS = 3;

export interface NatsClusterOptions
  extends Pick<NatsServerOptions, 'host' | 'syncAlways' | 'detached' | 'environment' | 'clock'> {
  /** Private to this cluster. The servers use the subdirectories `1`, `2`, …. */
  readonly directory: string;
  /** Default 3. */
  readonly servers?: number;
  /** Default `troupe`. */
  readonly name?: string;
  /** Enables signed credentials, and issues one to each member. Addresses other than loopback use TLS. */
  readonly trust?: { readonly cluster: string; readonly members: readonly Member[] };
}

export interface NatsCluster {
  readonly servers: readonly NatsServer[];
  /** The client URLs of all servers. */
  readonly urls: readonly string[];
  /** The administrator's credentials. */
  readonly credentials: Credentials;
  /** The login of a system account user. */
  readonly system: Login;
  /** The directory of the signing keys. */
  readonly keys: string;
  /** Returns the path of a local user's credentials. */
  creds(user: 'admin' | 'system' | Member): string;
  stop(): Promise<void>;
}

/** The servers' shared credentials, and each server's ports. */
interface SharedSettings {
  readonly credentials: Password;
  readonly system: Password;
  readonly routes: Password;
  readonly ports: readonly { readonly client: number; readonly route: number }[];
}

/** Errors: `SETUP`, as for a single server; `TIMEOUT` if the servers do not form a cluster. */
export async function startNatsCluster(options: NatsClusterOptions): Promise<NatsCluster> {
  const { directory, servers: count = 3, clock = systemClock() } = options;
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const file = join(directory, 'cluster.json');
  const saved = readSharedSettings(file);
  // Another process can take one of the free ports first.
  const retryIf = (error: unknown) => !saved && hasCode(error, 'SETUP') && error.details.isPortTaken === true;
  return retry({ maxAttempts: ATTEMPTS, retryIf }, undefined, async () => {
    const shared = saved ?? (await newSharedSettings(count, options.host));
    writePrivate(file, `${JSON.stringify(shared, null, 2)}\n`);
    return startAll(options, shared, clock);
  });
}

async function startAll(
  options: NatsClusterOptions,
  shared: SharedSettings,
  clock: Clock,
): Promise<NatsCluster> {
  const { directory, name = 'troupe', host = '127.0.0.1', syncAlways, detached, environment } = options;
  const { ports } = shared;
  const keys = join(directory, 'keys');
  const { creds } = serverPaths(keys);
  if (options.trust) await issueAll(options.trust, keys, directory, host, ports.length, clock);
  const routes = ports.map(({ route }) => `${host}:${route}`);
  const starting = ports.map(({ client, route }, index) =>
    startNatsServer({
      directory: join(directory, String(index + 1)),
      name: `${name}-${index + 1}`,
      host,
      port: client,
      ...(options.trust ? { trust: 'issued' } : { credentials: shared.credentials, system: shared.system }),
      cluster: { name, port: route, routes, credentials: shared.routes },
      syncAlways,
      detached,
      environment,
      clock,
    }),
  );
  const settled = await Promise.allSettled(starting);
  const servers = settled.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  const stop = async () => void (await Promise.all(servers.map((server) => server.stop())));
  const failed = settled.find((one) => one.status === 'rejected');
  const urls = servers.map(({ url }) => url);
  let credentials: Credentials;
  try {
    if (failed) throw failed.reason;
    const { ca } = servers[0]!.credentials;
    credentials = options.trust ? { creds: creds('admin'), ca } : shared.credentials;
    await waitForCluster(host, { urls, credentials, clock });
  } catch (error) {
    await stop();
    throw error;
  }
  const credsOf: NatsCluster['creds'] = (user) =>
    creds(typeof user === 'string' ? user : `${user.role}-${user.name}`);
  const system = options.trust ? { creds: creds('system') } : shared.system;
  return { servers, urls, credentials, system, keys, creds: credsOf, stop };
}

/** Generates the keys, the local users' credentials, and each server's trust files. */
async function issueAll(
  { cluster, members }: NonNullable<NatsClusterOptions['trust']>,
  keys: string,
  directory: string,
  host: string,
  count: number,
  clock: Clock,
): Promise<void> {
  await prepareTrust(serverPaths(keys), cluster, members);
  const servers = Array.from({ length: count }, (_, index) => join(directory, String(index + 1)));
  const issued = servers.map((one) => ({ directory: one, host }));
  await issueTrust(keys, issued, cluster, clock.now());
}

interface ClusterAccess {
  readonly urls: readonly string[];
  readonly credentials: Credentials;
  readonly clock: Clock;
}

/** Resolves when every server knows all the others and JetStream has a leader. */
async function waitForCluster(host: string, { urls, credentials, clock }: ClusterAccess): Promise<void> {
  const ports = urls.map((url) => Number(new URL(url).port));
  const isFormed = await poll(polling(clock, READY_MS), undefined, async () => {
    const infos = await Promise.all(ports.map((port) => fetchServerInfo(host, port)));
    return infos.every((info) => new Set(info?.connect_urls).size >= ports.length);
  });
  if (!isFormed) throw new TroupeError('TIMEOUT', 'the NATS servers failed to form a cluster');
  const options = { name: 'cluster', clock, random: systemRandom(), trace: silentTrace };
  const { bus, close } = await connectNats({ servers: urls, ...credentials, ...options });
  try {
    const hasLeader = await poll(polling(clock, READY_MS), undefined, async () => {
      try {
        const reply = await bus.request('$JS.API.INFO', new Uint8Array(0), { timeoutMs: REQUEST_TIMEOUT_MS });
        return !('error' in (decode(reply.data) as object));
      } catch (error) {
        if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return false;
        throw error;
      }
    });
    if (!hasLeader) throw new TroupeError('TIMEOUT', 'the JetStream cluster has no leader');
  } finally {
    await close();
  }
}

async function newSharedSettings(count: number, host = '127.0.0.1'): Promise<SharedSettings> {
  const ports: { client: number; route: number }[] = [];
  for (let index = 0; index < count; index += 1) {
    ports.push({ client: await freePort(host), route: await freePort(host) });
  }
  return {
    credentials: newCredentials(),
    system: newCredentials('system'),
    routes: newCredentials('route'),
    ports,
  };
}

function readSharedSettings(file: string): SharedSettings | undefined {
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch {
    return undefined;
  }
  try {
    const shared = JSON.parse(text) as SharedSettings;
    if (shared.ports.length > 0 && shared.credentials.pass && shared.system.pass && shared.routes.pass)
      return shared;
  } catch {
    // Reported below.
  }
  throw new TroupeError('SETUP', `${file} cannot be read: remove it to start a cluster with new credentials`);
}
