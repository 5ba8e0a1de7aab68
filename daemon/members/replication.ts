// Brings JetStream in line with the member list: raises the replicas of the streams, and removes the Raft peers of
// removed members. Every step is idempotent, so several members may run it at once.
import { createHash } from 'node:crypto';
import type { ServerState } from '../../messaging/nats/admin.ts';
import { keepsUp } from '../../messaging/nats/followers.ts';
import type { StreamInfo } from '../../messaging/nats/stream-api.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { NatsStream } from '../../schemas/jetstream/kinds.ts';
import { ownerIn } from '../../schemas/jetstream/ownership.ts';
import { describeStream, isSameStream, type StoreAccounts, type StoredStream } from '../store/inventory.ts';
import type { PrivateStore } from '../store/maintenance.ts';
import { streamName } from '../store/object-stream.ts';
import type { MemberList } from './list.ts';

/** The time that a current replica gets to apply what its leader had. */
const APPLY_MS = 200;
const MIN_COPY_MS = 300_000;
const COPY_BYTES_PER_MS = 1_000;

/** How long to wait for new replicas of these streams. */
export const copyTimeMs = (streams: readonly StoredStream[]): number =>
  streams.reduce((sum, { state }) => sum + state.bytes / COPY_BYTES_PER_MS, MIN_COPY_MS);

/**
 * Gives each stream that `follows` accepts a replica on each of the cluster's `replicas` servers. NATS does the same
 * for its consumers. Resolves to the streams that are not fully replicated yet.
 */
export async function raiseReplicas(
  { clock }: PrivateStore,
  accounts: StoreAccounts,
  replicas: number,
  follows: (stream: StoredStream) => boolean | Promise<boolean> = () => true,
): Promise<string[]> {
  const raised: StoredStream[] = [];
  for (const stream of await accounts.inventory(replicas)) {
    // JetStream cannot replicate a stream that it writes asynchronously.
    if (stream.config.persist_mode === 'async' || !(await follows(stream))) continue;
    raised.push(stream);
    if (stream.config.num_replicas >= replicas) continue;
    const admin = await accounts.admin(stream.account);
    const { config } = await admin.info(stream.name);
    await admin.update({ ...config, num_replicas: replicas }).catch((cause: Error) => {
      throw new TroupeError('UNAVAILABLE', `cannot replicate ${describeStream(stream)}: ${cause.message}`, {
        cause,
      });
    });
  }
  await clock.sleep(APPLY_MS);
  const inventory = await accounts.inventory(replicas);
  const isPending = (before: StoredStream) => {
    const now = inventory.find((one) => isSameStream(one, before));
    return !now || !isReplicated(now, replicas, before.state.last_seq);
  };
  return raised.filter(isPending).map(describeStream);
}

/** NATS calls a replica current once it has the Raft log, so each one must also report the sequence itself. */
function isReplicated(stream: StoredStream, replicas: number, sequence: number): boolean {
  const complete = currentReplicas(stream).filter((server) => (stream.sequences[server] ?? -1) >= sequence);
  const following = stream.consumers.filter(({ config }) => config.durable_name && !config.num_replicas);
  return complete.length >= replicas && following.every((one) => currentReplicas(one).length >= replicas);
}

/** False if a NatsStream or NatsBucket sets the stream's `num_replicas`. */
export async function followsCluster(
  { cluster }: PrivateStore,
  accounts: StoreAccounts,
  stream: StoredStream,
): Promise<boolean> {
  const owner = ownerIn(stream.config.description);
  if (owner?.cluster !== cluster) return true;
  const admin = await accounts.admin('Cluster');
  const subject = `$KV.${bucketsOf(cluster).objects}.${owner.key}`;
  const record = await admin.lastMessage(streamName(cluster), subject).catch((cause: Error) => {
    const what = `${owner.key}, the owner of ${describeStream(stream)}`;
    throw new TroupeError('UNAVAILABLE', `cannot read ${what}: ${cause.message}`, { cause });
  });
  return !(record?.value as { object?: NatsStream } | undefined)?.object?.spec?.num_replicas;
}

/** The servers to which a stream or consumer is assigned, according to its leader. */
export function peersOf({ cluster }: Pick<StreamInfo, 'cluster'>): string[] {
  return cluster?.leader ? [cluster.leader, ...(cluster.replicas ?? []).map(({ name }) => name)] : [];
}

/** The leader of a stream or consumer, and the followers that keep up with it. */
export function currentReplicas({ cluster }: Pick<StreamInfo, 'cluster'>): string[] {
  if (!cluster?.leader) return [];
  const followers = (cluster.replicas ?? []).filter(keepsUp);
  return [cluster.leader, ...followers.map(({ name }) => name)];
}

export const metaLeader = (servers: readonly ServerState[]): ServerState | undefined =>
  servers.find(({ name, meta }) => meta?.leader === name);

/** A peer's ID is a hash of its server's name. The leader knows the name only of a server that it has seen. */
export function peerId(server: string): string {
  const digits = '0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz';
  const hash = createHash('sha256').update(server).digest().subarray(0, 8);
  return [...hash].map((byte) => digits[byte % digits.length]).join('');
}

/** The IDs of the removed members that the meta group still has. Undefined if it has no leader. */
export function stalePeers(servers: readonly ServerState[], { removed }: MemberList): string[] | undefined {
  const leader = metaLeader(servers);
  if (!leader) return undefined;
  const peers = [peerId(leader.name), ...(leader.meta?.replicas ?? []).map(({ peer }) => peer)];
  return removed.map(({ server }) => peerId(server)).filter((peer) => peers.includes(peer));
}

/** Whether a reported name means `server`. Servers that have not seen it since their start give its peer ID. */
export function isServer(reported: string, server: string): boolean {
  return reported === server || reported.includes(`(peerID: ${peerId(server)})`);
}
