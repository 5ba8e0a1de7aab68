// Pure functions that derive the durability of writes from what the NATS servers report: the replicas of each bucket,
// which of them are available, each server's version, and how often it syncs to disk. A setting that a server does not
// report is shown as unknown, unless the caller that configured the servers supplies it.
import type { BucketInfo, Durability, StoreServerInfo } from '../ports.ts';
import { versionWarnings } from './features.ts';
import { keepsUp } from './followers.ts';
import type { SystemUser } from './servers.ts';
import type { StreamInfo } from './stream-api.ts';

export interface DurabilityInput {
  readonly isClustered: boolean;
  readonly servers: readonly StoreServerInfo[];
  readonly system: SystemUser;
  /** Whether the servers use `sync_interval: always`, if the caller knows. */
  readonly syncAlways: boolean | undefined;
  /** By bucket name. */
  readonly streams: ReadonlyMap<string, StreamInfo>;
  /** The requested buckets that do not exist. */
  readonly lost: readonly string[];
}

type Notice = NonNullable<Durability['notices']>[string];

/** The default sync interval of nats-server. */
const DEFAULT_SYNC_MS = 120_000;

const ADD_REPLICAS = 'nats stream edit KV_troupe_<cluster> --replicas 3';
const ADD_MEMBERS = 'run three NATS servers, or add two members: troupe member invite';
const SYNC_ALWAYS =
  'restart with troupe up --sync-always, or set sync_interval: always in your own nats-server 2.10 or newer';

export function durabilityOf(input: DurabilityInput): Durability {
  const { isClustered, lost } = input;
  const servers = input.servers.map((server) => ({
    ...server,
    syncAlways: server.syncAlways ?? input.syncAlways,
  }));
  const buckets = [...input.streams].map(([name, { config }]) => {
    return { name, replicas: config.num_replicas, storage: config.storage };
  });
  const onDisk = buckets.filter(({ storage }) => storage === 'file').map(({ replicas }) => replicas);
  const replicas = onDisk.length === 0 ? 1 : Math.min(...onDisk);
  const unavailable = [...new Set([...input.streams.values()].flatMap(unavailableReplicas))].sort();
  const syncAlways = allSyncAlways(servers);
  const missing = lost.map((name) => `Bucket "${name}" does not exist on the server.`);
  const lagging = unavailable.map(
    (name) => `NATS server "${name}" is offline or lagging: writes have one replica fewer.`,
  );
  const outdated = versionsOf(servers).flatMap((version) => versionWarnings(version, isClustered));
  const ifAlone = isClustered ? undefined : 'unreplicated';
  const ifOneReplica = replicas > 1 ? undefined : 'unreplicated';
  const found: [warnings: readonly string[], cure: string, notice?: Notice][] = [
    [mixedWarnings(servers), 'upgrade the older servers, one at a time'],
    [outdated, 'install a newer nats-server', ifAlone],
    [missing, 'troupe up, or restore the bucket before a host is started'],
    [replicaWarnings(buckets, replicas, isClustered), isClustered ? ADD_REPLICAS : ADD_MEMBERS, ifOneReplica],
    [lagging, 'restart that server, or check its log'],
    [lateSyncWarnings(servers), SYNC_ALWAYS, ifAlone],
    [unknownSyncWarnings(servers), SYNC_ALWAYS, 'unverified'],
    [systemWarnings(input.system), 'troupe up with the right TROUPE_SYSTEM_USER and TROUPE_SYSTEM_PASSWORD'],
  ];
  const cures = Object.fromEntries(found.flatMap(([texts, cure]) => texts.map((text) => [text, cure])));
  const notices = Object.fromEntries(
    found.flatMap(([texts, , notice]) => (notice ? texts.map((text) => [text, notice]) : [])),
  );
  const warnings = Object.keys(cures);
  return { servers, buckets, replicas, away: unavailable, syncAlways, warnings, cures, notices };
}

function systemWarnings(system: SystemUser): string[] {
  return system === 'refused' ? ['The given system user has no system account access.'] : [];
}

/** The servers whose replica of the stream is offline or lagging. The report lists them as `away`. */
function unavailableReplicas({ cluster }: StreamInfo): string[] {
  const replication = cluster?.replicas ?? [];
  return replication.filter((follower) => !keepsUp(follower)).map(({ name }) => name);
}

/** True if all servers sync every write, false if any does not, and otherwise undefined. */
function allSyncAlways(servers: readonly StoreServerInfo[]): boolean | undefined {
  if (servers.some(({ syncAlways }) => syncAlways === false)) return false;
  return servers.length > 0 && servers.every(({ syncAlways }) => syncAlways) ? true : undefined;
}

function versionsOf(servers: readonly StoreServerInfo[]): string[] {
  return [...new Set(servers.map(({ version }) => version))].sort();
}

function mixedWarnings(servers: readonly StoreServerInfo[]): string[] {
  if (versionsOf(servers).length < 2) return [];
  const each = servers.map(({ name, version }) => `"${name}" ${version}`).join(', ');
  return [`NATS servers run different versions, so only the features of the oldest are used: ${each}.`];
}

function replicaWarnings(buckets: readonly BucketInfo[], replicas: number, isClustered: boolean): string[] {
  if (buckets.length === 0) return [];
  if (replicas > 1) {
    const fewer = buckets.filter((bucket) => bucket.replicas < replicas);
    return fewer.map(({ name }) => `Bucket "${name}" has fewer replicas than the other buckets.`);
  }
  const text = 'Each write is stored on one server only: losing its disk loses the cluster.';
  return [isClustered ? `${text} More servers are available: increase the streams' replicas.` : text];
}

function lateSyncWarnings(servers: readonly StoreServerInfo[]): string[] {
  const periodic = servers.filter(({ syncAlways }) => syncAlways === false);
  if (periodic.length === 0) return [];
  const subject = periodic.length === servers.length ? 'Writes' : `On ${quotedNames(periodic)} writes`;
  return [`${subject} reach the disk up to ${longestSync(periodic)} late: a power cut loses them.`];
}

function unknownSyncWarnings(servers: readonly StoreServerInfo[]): string[] {
  const unknown = servers.filter(({ syncAlways }) => syncAlways === undefined);
  if (unknown.length === 0) return [];
  const subject =
    unknown.length === servers.length ? 'The server does' : `NATS server ${quotedNames(unknown)} does`;
  return [`${subject} not report whether it syncs each write: set sync_interval: always.`];
}

function quotedNames(servers: readonly StoreServerInfo[]): string {
  return servers.map(({ name }) => `"${name}"`).join(', ');
}

/** Describes the durability in one sentence, for users. */
export function durabilityLine({ servers, replicas, away: unavailable, syncAlways }: Durability): string {
  const replication = replicas === 1 ? 'stored on one server' : `stored on ${replicas} servers`;
  const missing = unavailable.length === 0 ? '' : ` (${unavailable.length} unavailable)`;
  const versions = versionsOf(servers).join(', ');
  return `each write is ${replication}${missing}, ${syncText(syncAlways, servers)} (nats-server ${versions})`;
}

/** Describes a server in a few words, for users. */
export function serverLine(server: StoreServerInfo): string {
  const { name, version, syncAlways } = server;
  return `"${name}" runs nats-server ${version}, ${syncText(syncAlways, [server])}`;
}

function syncText(syncAlways: boolean | undefined, servers: readonly StoreServerInfo[]): string {
  if (syncAlways === undefined) return 'sync interval unknown';
  return syncAlways ? 'synced immediately' : `synced every ${longestSync(servers)}`;
}

/** The longest sync interval among the servers, as text. */
function longestSync(servers: readonly StoreServerInfo[]): string {
  const periodic = servers.filter(({ syncAlways }) => syncAlways === false);
  const ms = Math.max(...periodic.map(({ syncEveryMs = DEFAULT_SYNC_MS }) => syncEveryMs));
  return ms > 60_000 && ms % 60_000 === 0 ? `${ms / 60_000} minutes` : `${ms / 1_000} s`;
}
