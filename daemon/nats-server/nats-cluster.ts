// Private nats-servers that form one cluster on this machine, each in a directory of its own: for specs, measurements
// and labs, with passwords or with signed credentials, whose keys lie beside them. What they share is kept between
// starts in one private file. It resolves when JetStream has a leader and all servers have found each other.
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { decode } from '../../messaging/envelope.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import type { Login } from '../../messaging/nats/options.ts';
import type { Member } from '../../messaging/permissions.ts';
import type { Clock } from '../../messaging/ports.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { type Credentials, newCredentials, type Password, pathsOf, writePrivate } from './configuration.ts';
import { type NatsServer, type NatsServerOptions, startNatsServer } from './nats-server.ts';
import { eventually, freePort, greeting } from './process.ts';
import { issueTrust, prepareTrust } from './trust-files.ts';

const READY_MS = 30_000;
const ASK_MS = 1_000;
const ATTEMPTS = 3;

export interface NatsClusterOptions
  extends Pick<NatsServerOptions, 'host' | 'syncAlways' | 'detached' | 'environment' | 'clock'> {
  /** Private to this cluster; `1`, `2`, … in it are the servers'. */
  readonly directory: string;
  /** Default 3. */
  readonly servers?: number;
  /** Default `troupe`. */
  readonly name?: string;
  /** With it users are signed for, and these have credentials; beyond loopback everything goes over TLS. */
  readonly trust?: { readonly cluster: string; readonly members: readonly Member[] };
}

export interface NatsCluster {
  readonly servers: readonly NatsServer[];
  /** All of them, as a client wants them. */
  readonly urls: readonly string[];
  /** The administrator's. */
  readonly credentials: Credentials;
  /** Of a user of the servers' own account. */
  readonly system: Login;
  /** Directory of the keys, where users are signed for. */
  readonly keys: string;
  /** Path of the credentials of one who runs beside them. */
  creds(who: 'admin' | 'system' | Member): string;
  stop(): Promise<void>;
}

/** What the servers share, and where each is. */
interface Shared {
  readonly credentials: Password;
  readonly system: Password;
  readonly routes: Password;
  readonly ports: readonly { readonly client: number; readonly route: number }[];
}

/** Errors: SETUP, as for one server; TIMEOUT when they do not find each other. */
export async function startNatsCluster(options: NatsClusterOptions): Promise<NatsCluster> {
  const { directory, servers: count = 3, clock = systemClock() } = options;
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const file = join(directory, 'cluster.json');
  const kept = recallShared(file);
  for (let attempt = 1; ; attempt += 1) {
    const shared = kept ?? (await newShared(count, options.host));
    writePrivate(file, `${JSON.stringify(shared, null, 2)}\n`);
    try {
      return await startAll(options, shared, clock);
    } catch (error) {
      // Somebody else was quicker to take one of the free ports.
      const isTaken = hasCode(error, 'SETUP') && /address already in use/.test(error.message);
      if (kept || !isTaken || attempt >= ATTEMPTS) throw error;
    }
  }
}

async function startAll(options: NatsClusterOptions, shared: Shared, clock: Clock): Promise<NatsCluster> {
  const { directory, name = 'troupe', host = '127.0.0.1', syncAlways, detached, environment } = options;
  const { ports } = shared;
  const keys = join(directory, 'keys');
  const { creds } = pathsOf(keys);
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
    await untilOne(host, { urls, credentials, clock });
  } catch (error) {
    await stop();
    throw error;
  }
  const credsOf: NatsCluster['creds'] = (who) =>
    creds(typeof who === 'string' ? who : `${who.role}-${who.name}`);
  const system = options.trust ? { creds: creds('system') } : shared.system;
  return { servers, urls, credentials, system, keys, creds: credsOf, stop };
}

/** The keys, those who run beside the servers, and what each server needs of them. */
async function issueAll(
  { cluster, members }: NonNullable<NatsClusterOptions['trust']>,
  keys: string,
  directory: string,
  host: string,
  count: number,
  clock: Clock,
): Promise<void> {
  await prepareTrust(pathsOf(keys), cluster, members);
  const servers = Array.from({ length: count }, (_, index) => join(directory, String(index + 1)));
  const issued = servers.map((one) => ({ directory: one, host }));
  await issueTrust(keys, issued, cluster, clock.now());
}

interface Reached {
  readonly urls: readonly string[];
  readonly credentials: Credentials;
  readonly clock: Clock;
}

/** Resolves when each server knows all others and JetStream has a leader. */
async function untilOne(host: string, { urls, credentials, clock }: Reached): Promise<void> {
  const ports = urls.map((url) => Number(new URL(url).port));
  const known = await eventually(clock, READY_MS, async () => {
    const infos = await Promise.all(ports.map((port) => greeting(host, port)));
    return infos.every((info) => new Set(info?.connect_urls).size >= ports.length);
  });
  if (!known) throw new TroupeError('TIMEOUT', 'the NATS servers failed to form a cluster');
  const options = { name: 'cluster', clock, random: systemRandom(), trace: silentTrace };
  const { bus, close } = await connectNats({ servers: urls, ...credentials, ...options });
  try {
    const led = await eventually(clock, READY_MS, async () => {
      try {
        const answer = await bus.request('$JS.API.INFO', new Uint8Array(0), { timeoutMs: ASK_MS });
        return !('error' in (decode(answer.data) as object));
      } catch (error) {
        if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return false;
        throw error;
      }
    });
    if (!led) throw new TroupeError('TIMEOUT', 'the JetStream cluster has no leader');
  } finally {
    await close();
  }
}

async function newShared(count: number, host = '127.0.0.1'): Promise<Shared> {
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

function recallShared(file: string): Shared | undefined {
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch {
    return undefined;
  }
  try {
    const shared = JSON.parse(text) as Shared;
    if (shared.ports.length > 0 && shared.credentials.pass && shared.system.pass && shared.routes.pass)
      return shared;
  } catch {
    // Told below.
  }
  throw new TroupeError('SETUP', `${file} cannot be read: remove it to start a cluster with new credentials`);
}
