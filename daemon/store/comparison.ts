// Reads every replica of a bucket from the running servers, and compares them.
import { MARK_KEY, type RecordOf } from '../../actors/runtime/index.ts';
import type { NatsAdmin } from '../../messaging/nats/admin.ts';
import type { Replica } from '../../messaging/nats/replica-reader.ts';
import type { StreamInfo } from '../../messaging/nats/stream-api.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import {
  compareWithCheckpoint,
  compareWithOthers,
  type Damage,
  damageOf,
  type Expectation,
  type Findings,
} from './replica-damage.ts';

/** Replicas apply a write or a removal at slightly different times, so a difference counts only if it lasts. */
const CONFIRM_MS = 1_000;
/** A follower responds every second, unless its Raft group has stopped, such as after a damaged snapshot. */
const SILENT_NANOS = 10_000_000_000;

export interface ComparisonAccess {
  readonly admin: NatsAdmin;
  /** Only the system account can read the message count of a follower. */
  readonly system?: NatsAdmin;
  readonly clock: Clock;
}

export interface Verdict {
  /** Empty for a standalone server. */
  readonly server: string;
  /** `behind`: it lacks writes that were acknowledged before the comparison, or it could not be read. */
  readonly state: 'intact' | 'behind' | 'damaged';
  readonly damage?: Damage;
  readonly replica?: Replica;
}

export interface Comparison {
  readonly stream: string;
  readonly leader: string;
  /** One for each server that should have a replica. */
  readonly verdicts: readonly Verdict[];
}

export interface ComparisonOptions {
  /** Finds records that every replica has lost. */
  readonly expected?: Expectation;
  /** Servers that are known to be down. */
  readonly down?: readonly string[];
}

interface Reading {
  readonly replica: Replica;
  readonly unreadable: number;
  readonly isBehind: boolean;
  /** The compaction mark, which was read after the replica. */
  readonly compacted: number;
}

/** Errors: those of {@link NatsAdmin}; `UNAVAILABLE` if the stream has no leader. */
export async function compareReplicas(
  access: ComparisonAccess,
  stream: string,
  { expected, down = [] }: ComparisonOptions = {},
): Promise<Comparison> {
  const { cluster, config, state } = await access.admin.info(stream);
  const isReplicated = config.num_replicas > 1;
  const leader = isReplicated ? cluster?.leader : '';
  if (leader === undefined) throw new TroupeError('UNAVAILABLE', `stream ${stream} has no leader`);
  const followers = isReplicated ? (cluster?.replicas ?? []) : [];
  const online = followers.filter(({ name, offline }) => !offline && !down.includes(name));
  const silent = followers.filter(({ current, active = 0 }) => !current && active > SILENT_NANOS);
  const read = async (): Promise<Reading[]> => {
    const wanted = isReplicated ? [leader, ...online.map(({ name }) => name)] : undefined;
    const applied = new Map(
      await Promise.all(
        (wanted ?? ['']).map(async (server) => [server, await stateOn(access, stream, server)] as const),
      ),
    );
    const delivered = await access.admin.replicas(stream, wanted);
    const replicas = delivered.map((replica) => withApplied(replica, applied.get(replica.server)));
    // Old servers do not report that they have passed a last revision that was removed.
    const newest = Math.max(...delivered.map(({ last }) => last));
    const end = Math.min(state.last_seq, newest);
    const states = await Promise.all(replicas.map(({ server }) => stateOn(access, stream, server)));
    const compacted = replicas.length > 2 ? await compactedSequence(access, stream) : 0;
    const led = replicas.findIndex(({ server }) => server === leader);
    return replicas.map((replica, index) => {
      // A leader applies each write first, and its state was read last. So it can only be behind if it has lost writes.
      const hasLost = index === led && (states[index]?.last_seq ?? newest) < newest;
      const isBehind = hasLost || replica.last < end || silent.some(({ name }) => name === replica.server);
      // Without its own count, a follower is held to the leader's.
      const unreadable =
        states[index] || isBehind || led < 0
          ? countUnreadable(replica, states[index])
          : countUnreadable(replicas[led]!, states[led]) - countAdditional(replica, replicas[led]!);
      return { replica, unreadable: Math.max(0, unreadable), isBehind, compacted };
    });
  };
  const find = ({ replica, compacted }: Reading, readings: readonly Reading[]): Findings => {
    const others = readings.filter(({ isBehind }) => !isBehind).map((other) => other.replica);
    const lost = expected ? compareWithCheckpoint(replica, expected) : [];
    return new Map([...compareWithOthers(replica, others, leader, compacted), ...lost]);
  };
  const first = await read();
  const isClean = first.every((one) => !one.isBehind && one.unreadable === 0 && find(one, first).size === 0);
  const second = isClean ? first : await access.clock.sleep(CONFIRM_MS).then(read);
  const verdicts = [leader, ...followers.map(({ name }) => name)].map((server): Verdict => {
    const [before, after] = [first, second].map((all) =>
      all.find(({ replica }) => replica.server === server),
    );
    if (!before || !after) return { server, state: 'behind' };
    const { replica, isBehind } = after;
    if (isClean) return { server, state: 'intact', replica };
    // The others still had these revisions a while after this replica was seen without them.
    const earlier = find(before, second);
    const lasting = new Map([...find(after, second)].filter(([revision]) => earlier.has(revision)));
    const damage = damageOf(lasting, Math.min(before.unreadable, after.unreadable));
    return { server, state: damage ? 'damaged' : isBehind ? 'behind' : 'intact', damage, replica };
  });
  return { stream, leader, verdicts };
}

/**
 * `state` was read before the replica. A reader stops before a newest message that is unreadable, so the replica would
 * otherwise only seem to be behind.
 */
export function withApplied(replica: Replica, state: StreamInfo['state'] | undefined): Replica {
  return { ...replica, last: Math.max(replica.last, state?.last_seq ?? 0) };
}

/** `state` was read after the replica, so each message that it counts up to `last` existed during the whole read. */
export function countUnreadable(
  { last, revisions }: Replica,
  state: StreamInfo['state'] | undefined,
): number {
  return state ? Math.max(0, state.messages - Math.max(0, state.last_seq - last) - revisions.size) : 0;
}

function countAdditional({ revisions }: Replica, other: Replica): number {
  return [...revisions.keys()].filter((revision) => revision <= other.last && !other.revisions.has(revision))
    .length;
}

/** The mark is stored without its epoch's offset. 0 if it is unreadable, since a damaged store must be compared. */
async function compactedSequence({ admin }: ComparisonAccess, stream: string): Promise<number> {
  const subject = `$KV.${stream.slice('KV_'.length)}.${MARK_KEY}`;
  const mark = await admin.lastMessage(stream, subject).catch(() => undefined);
  return (mark?.value as RecordOf<'compactions'> | undefined)?.object.status?.compactedRevision ?? 0;
}

async function stateOn(
  { admin, system }: ComparisonAccess,
  stream: string,
  server: string,
): Promise<StreamInfo['state'] | undefined> {
  if (system && server !== '')
    return (await system.server(server))?.streams.find(({ config }) => config.name === stream)?.state;
  const { cluster, state } = await admin.info(stream);
  return server === '' || cluster?.leader === server ? state : undefined;
}

/** The objects that no replica has. Empty unless every replica is damaged. */
export function lostEverywhere({ verdicts }: Comparison): string[] {
  const [first, ...others] = verdicts.map(({ damage }) => new Set(damage?.objects));
  return [...first!].filter((key) => others.every((objects) => objects.has(key)));
}
