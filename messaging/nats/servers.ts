// Queries the name, version and disk sync setting of each NATS server. A system account user queries all servers at
// once. Without one, this connects to each reachable server and reads its INFO message. A setting that a server does
// not report stays unknown.
import type { ConnectionOptions } from '@nats-io/transport-node';
import { hasCode } from '../../schemas/errors.ts';
import { encode } from '../envelope.ts';
import type { StoreServerInfo } from '../ports.ts';
import { connect } from './dial.ts';
import { featuresOf } from './features.ts';
import type { Link } from './link.ts';
import { openLink } from './open-link.ts';
import { addressesOf, asSystem, authOptions, type NatsOptions } from './options.ts';
import { knownServerAddresses, requestFromAll } from './scatter-gather.ts';
import { isWebSocketUrl } from './websocket.ts';

/** Every server replies to this, but only for a user of the system account. */
const JSZ_SUBJECT = '$SYS.REQ.SERVER.PING.JSZ';
/** A server that does not respond within this time is omitted. */
const QUERY_TIMEOUT_MS = 1_000;
const NANOS_PER_MS = 1_000_000;
const REUSE_MS = 600_000;

/**
 * The last probe that found only one version, by the INFO message that the connection had. A version changes only with
 * a restart, which a server that advertises its peers announces with a new INFO.
 */
const probed = new WeakMap<object, { readonly untilMs: number; readonly servers: StoreServerInfo[] }>();

/**
 * The state of the system account user. `taken`: accepted; `missing`: none is configured; `away`: no server is
 * reachable.
 */
export type SystemUser = 'taken' | 'refused' | 'missing' | 'away';

export interface ServerReport {
  /** Sorted by name. */
  readonly servers: readonly StoreServerInfo[];
  readonly system: SystemUser;
}

/** Without `probesPeers` and a system user, it reports only the connected server. */
export async function queryServers(
  link: Link,
  options: NatsOptions,
  probesPeers: boolean,
): Promise<ServerReport> {
  const { system, found } = await queryAsSystemUser(options);
  const reported = found.length > 0 ? found : await probeServers(link, options, probesPeers);
  const byName = new Map(reported.map((server) => [server.name, server]));
  const servers = [...byName.values()].sort((left, right) => (left.name < right.name ? -1 : 1));
  return { servers, system };
}

async function queryAsSystemUser(
  options: NatsOptions,
): Promise<{ system: SystemUser; found: StoreServerInfo[] }> {
  if (options.system === undefined) return { system: 'missing', found: [] };
  let link: Link;
  try {
    link = await openLink({ ...asSystem(options), name: `${options.name} (servers)` });
  } catch (error) {
    if (hasCode(error, 'UNAUTHORIZED')) return { system: 'refused', found: [] };
    // The credentials file does not exist yet.
    if (hasCode(error, 'SETUP')) return { system: 'missing', found: [] };
    if (hasCode(error, 'UNAVAILABLE')) return { system: 'away', found: [] };
    throw error;
  }
  try {
    const found = await collectReplies(link);
    return { system: found.length > 0 ? 'taken' : 'refused', found };
  } finally {
    await link.close();
  }
}

/** Resolves when all servers of the cluster have replied, or after {@link QUERY_TIMEOUT_MS}. */
async function collectReplies(link: Link): Promise<StoreServerInfo[]> {
  const found: StoreServerInfo[] = [];
  const request = { subject: JSZ_SUBJECT, body: encode({ config: true }), withinMs: QUERY_TIMEOUT_MS };
  await requestFromAll(link, request, (reply) => {
    const serverInfo = parseServerInfo(reply);
    if (serverInfo) found.push(serverInfo);
    return found.length >= ((reply as JszReply).data?.meta_cluster?.cluster_size ?? 1);
  });
  return found;
}

interface JszReply {
  readonly server?: { readonly name?: string; readonly ver?: string };
  readonly data?: {
    readonly config?: { readonly sync_always?: unknown; readonly sync_interval?: unknown };
    readonly meta_cluster?: { readonly cluster_size?: number };
  };
}

/** Parses one reply; undefined if it is invalid. Exported for its spec. */
export function parseServerInfo(reply: unknown): StoreServerInfo | undefined {
  const { server, data } = (reply ?? {}) as JszReply;
  if (typeof server?.name !== 'string' || typeof server.ver !== 'string') return undefined;
  const syncAlways = syncsEveryWrite(server.name, server.ver, data?.config);
  const nanos = syncAlways === false ? data?.config?.sync_interval : undefined;
  const interval = typeof nanos === 'number' ? { syncEveryMs: nanos / NANOS_PER_MS } : {};
  return { name: server.name, version: server.ver, syncAlways, ...interval };
}

function syncsEveryWrite(
  name: string,
  version: string,
  config: NonNullable<JszReply['data']>['config'],
): boolean | undefined {
  // Older servers do not have the setting, and sync every two minutes. Those of Troupe can have the kernel do it.
  if (!featuresOf(version).syncAlways) return /^troupe(-|$)/.test(name) ? undefined : false;
  // `sync_always` is omitted when false. `sync_interval` is present if the server reports these settings at all.
  if (config?.sync_always === true) return true;
  return config?.sync_interval === undefined ? undefined : false;
}

/** Reads the INFO message of each configured or advertised server. */
async function probeServers(
  link: Link,
  options: NatsOptions,
  probesPeers: boolean,
): Promise<StoreServerInfo[]> {
  const { info } = link.connection;
  const own = parseServerInfo({ server: { name: info?.server_name, ver: info?.version } });
  if (!info || !own) return [];
  // The addresses have no scheme, so a probe would bypass a WebSocket and its TLS.
  if (!probesPeers || !link.isClustered || options.connection || addressesOf(options).some(isWebSocketUrl))
    return [own];
  const last = probed.get(info);
  if (last && link.clock.monotonic() < last.untilMs) return last.servers;
  const servers = [own];
  // One at a time: servers that together admit more than the account's `max_connections` disconnect other clients too.
  for (const address of knownServerAddresses(link, options)) {
    if (link.status === 'closed') break;
    const other = await probeServer(address, authOptions(options));
    if (other) servers.push(other);
  }
  if (servers.every(({ version }) => version === own.version))
    probed.set(info, { untilMs: link.clock.monotonic() + REUSE_MS, servers });
  return servers;
}

async function probeServer(server: string, auth: ConnectionOptions): Promise<StoreServerInfo | undefined> {
  try {
    const options = {
      ...auth,
      servers: [server],
      timeout: QUERY_TIMEOUT_MS,
      reconnect: false,
      noAsyncTraces: true,
    };
    const connection = await connect(options);
    const { info } = connection;
    await connection.close();
    return parseServerInfo({ server: { name: info?.server_name, ver: info?.version } });
  } catch {
    // Missing servers are reported through the replica state of their streams.
    return undefined;
  }
}
