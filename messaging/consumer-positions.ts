// Reads the positions of NatsConsumers, and compares a consumer with an earlier moment.
import { hasCode, TroupeError } from '../schemas/errors.ts';
import type { JetStreamObject, NatsConsumer, NatsStream } from '../schemas/jetstream/kinds.ts';
import { ownerIn } from '../schemas/jetstream/ownership.ts';
import {
  consumerOf,
  firstPosition,
  type Moment,
  type Positions,
  positionKey,
} from '../schemas/jetstream/positions.ts';
import { keyOf } from './identity.ts';
import type { Account, JetStream, ManageRequest } from './jetstream.ts';
import { type MessageInfo, storedMessageOf } from './nats/stored-message.ts';
import { inParallel } from './parallel.ts';

const READS_AT_ONCE = 16;
/** The clocks of a node and a NATS server can differ by this much. */
const CLOCK_SKEW_MS = 2_000;
/** A longer list of deleted sequences may not fit in a response. */
const MAX_LISTED_DELETIONS = 50_000;

interface Progress {
  readonly stream_seq?: number;
  readonly consumer_seq?: number;
  /** A server forgets it when it restarts. */
  readonly last_active?: string;
}

export interface ConsumerProgress {
  readonly config: Readonly<Record<string, unknown>>;
  readonly delivered?: Progress;
  readonly ack_floor?: Progress;
  readonly num_ack_pending?: number;
  readonly created?: string;
  readonly cluster?: Group;
}

interface Group {
  readonly name?: string;
  readonly leader?: string;
}

interface ConsumerPage {
  readonly consumers?: readonly ConsumerProgress[];
  readonly total: number;
}

interface StreamReading {
  readonly config: { readonly retention?: string };
  readonly cluster?: Group;
  readonly state: {
    readonly first_seq: number;
    readonly last_seq: number;
    readonly num_deleted?: number;
    readonly deleted?: readonly number[];
  };
}

/** How a user sets back a consumer of {@link undeclaredSince}. */
export const RECREATE_ADVICE =
  'Delete it. After the restore, create it again from where it first began, or with the deliver policy "all"';

/** The messages that a consumer has received after a position. */
export interface Gap {
  readonly position: number;
  /** True if the stream has some of them, which come again if the consumer goes back. */
  readonly canRewind: boolean;
  /** The number of those that the stream has removed. */
  readonly lost: number;
  /** True if `lost` may include messages that the consumer does not need. */
  readonly isUpperBound: boolean;
}

type Place = Pick<ManageRequest, 'account' | 'stream'>;

const unlessMissing = (error: unknown): undefined => {
  if (!hasCode(error, 'NOT_FOUND')) throw error;
};

async function accountOf(jetStream: JetStream, object: JetStreamObject): Promise<Account> {
  const known = (object.status as { account?: Account } | undefined)?.account ?? object.spec!.account;
  return known ?? ((await jetStream.hasApplicationAccount()) ? 'Application' : 'Cluster');
}

async function placeOf(jetStream: JetStream, object: NatsConsumer): Promise<Place> {
  return { account: await accountOf(jetStream, object), stream: consumerOf(object).stream };
}

async function readConsumer(jetStream: JetStream, place: Place, object: NatsConsumer) {
  const request = { ...place, verb: 'INFO', consumer: consumerOf(object).consumer };
  const info = (await jetStream.manage(request).catch(unlessMissing)) as ConsumerProgress | undefined;
  if (!info || (await isFromLeader(jetStream, place, info))) return info;
  throw new TroupeError('UNAVAILABLE', 'it has no leader yet');
}

/** Without a leader, a replica that is behind can answer. One that is starting reports no cluster and no deliveries. */
export async function isFromLeader(
  jetStream: JetStream,
  place: Place,
  { cluster, delivered }: Pick<ConsumerProgress, 'cluster' | 'delivered'>,
): Promise<boolean> {
  if (cluster) return Boolean(cluster.leader);
  if (!jetStream.hasElections || delivered?.stream_seq) return true;
  // A single server in another domain has no cluster either, or as a leaf node one of its own name.
  const { name, leader } = (await readStream(jetStream, place))?.cluster ?? {};
  return name === undefined || name === leader;
}

/** It never rejects, so that a failure of JetStream costs no snapshot. */
export async function readPositions(
  jetStream: JetStream | undefined,
  consumers: readonly NatsConsumer[],
): Promise<Positions> {
  const positions: Record<string, number | null> = Object.fromEntries(
    consumers.map((object) => [positionKey(object), null]),
  );
  if (!jetStream) return positions;
  await inParallel(consumers, READS_AT_ONCE, async (object) => {
    const info = await readConsumer(jetStream, await placeOf(jetStream, object), object);
    if (!info) delete positions[positionKey(object)];
    else
      positions[positionKey(object)] =
        (info.num_ack_pending ? info.ack_floor : info.delivered)?.stream_seq ?? 0;
  }).catch(() => {});
  return positions;
}

/** Undefined unless the consumer is ahead of the moment. Errors: those of JetStream. */
export async function gapSince(
  jetStream: JetStream,
  object: NatsConsumer,
  { at, positions }: Moment,
): Promise<Gap | undefined> {
  const place = await placeOf(jetStream, object);
  const stream = await readStream(jetStream, place);
  if (!stream) return undefined;
  const { last_seq: last } = stream.state;
  const live = await readConsumer(jetStream, place, object);
  // One that its object has yet to create would start at the end of the stream at most.
  const consumer = live ?? { config: object.spec!, delivered: { stream_seq: last } };
  const key = keyOf({
    plural: 'natsconsumers',
    namespace: object.metadata.namespace!,
    name: object.metadata.name,
  });
  if (live && !object.spec!.adopt && ownerIn(live.config.description)?.key !== key) return undefined;
  const recorded = positions?.[positionKey(object)];
  // The time also limits a known position, because a stream that was restored or created again reuses sequences.
  // Without a position, any message can have been waiting, so the consumer goes back to where it began.
  const position =
    typeof recorded === 'number'
      ? await endAt(jetStream, place, Math.min(recorded, last), at + CLOCK_SKEW_MS)
      : (firstPosition(object) ?? (await endAt(jetStream, place, last, beganAt(object, live, at))));
  const found = await gapAfter(jetStream, place, consumer, position);
  const gap = found && typeof recorded !== 'number' ? { ...found, isUpperBound: true } : found;
  if (!gap?.canRewind || gap.lost > 0) return gap;
  return (await hasPassedAny(jetStream, place, consumer, position)) ? gap : undefined;
}

/** A consumer with a filter also moves past the messages of others, which do not count. */
async function hasPassedAny(
  jetStream: JetStream,
  place: Place,
  consumer: ConsumerProgress,
  position: number,
): Promise<boolean> {
  for (const filter of filtersOf(consumer)) {
    const next = await nextMessage(jetStream, place, position + 1, filter);
    if (next && next.sequence <= consumer.delivered!.stream_seq!) return true;
  }
  return false;
}

/** A time before the first message of a consumer that has no {@link firstPosition}, and before `atMs`. */
function beganAt({ metadata, spec }: NatsConsumer, live: ConsumerProgress | undefined, atMs: number): number {
  const times = [spec!.opt_start_time, metadata.creationTimestamp, live?.created];
  return Math.min(atMs, ...times.flatMap((time) => (time ? Date.parse(time) : []))) - CLOCK_SKEW_MS;
}

/**
 * The durable consumers of the stream that no object manages, if they may be ahead of the time. Subscriptions of
 * actors do not count. `isManaged` gets the key of a consumer's object. Errors: those of JetStream.
 */
export async function undeclaredSince(
  jetStream: JetStream,
  object: NatsStream,
  atMs: number,
  isManaged: (key: string) => boolean = () => true,
): Promise<string[]> {
  const place = {
    account: await accountOf(jetStream, object),
    stream: object.spec!.name ?? object.metadata.name,
  };
  const all: ConsumerProgress[] = [];
  for (;;) {
    const request = { ...place, verb: 'LIST', body: { offset: all.length } };
    const page = (await jetStream.manage(request).catch(unlessMissing)) as ConsumerPage | undefined;
    all.push(...(page?.consumers ?? []));
    if (!page?.consumers?.length || all.length >= page.total) break;
  }
  const names: string[] = [];
  for (const consumer of all) {
    const { durable_name: name, description } = consumer.config as Record<string, string | undefined>;
    const owner = ownerIn(description);
    if (!name || name.startsWith('troupe_') || (owner && isManaged(owner.key))) continue;
    if (await mayBeAhead(jetStream, place, consumer, atMs - CLOCK_SKEW_MS))
      names.push(`${place.stream}/${name}`);
  }
  return names;
}

async function mayBeAhead(
  jetStream: JetStream,
  place: Place,
  consumer: ConsumerProgress,
  atMs: number,
): Promise<boolean> {
  const { config, created, delivered = {}, ack_floor = {} } = consumer;
  if (!delivered.stream_seq) return false;
  if (delivered.consumer_seq === 0) {
    // A restore or a reset keeps a position, but not the time of the deliveries that led there. Only two deliver
    // policies tell which messages the consumer was never meant to get.
    const began = config.deliver_policy === 'new' ? created : (config.opt_start_time as string | undefined);
    const position = began
      ? await endAt(jetStream, place, delivered.stream_seq, Math.min(atMs, Date.parse(began)))
      : 0;
    return hasPassedAny(jetStream, place, consumer, position);
  }
  // The age of the messages that it got says nothing, because they can have been waiting.
  const times = [delivered, ack_floor].flatMap(({ last_active }) => last_active ?? []);
  return times.length === 0 || times.some((time) => Date.parse(time) > atMs);
}

/** Undefined unless the consumer is ahead of the position. Errors: those of JetStream. */
export async function gapAfter(
  jetStream: JetStream,
  place: Place,
  consumer: ConsumerProgress,
  position: number,
): Promise<Gap | undefined> {
  const reached = consumer.delivered?.stream_seq ?? 0;
  let stream = reached > position ? await readStream(jetStream, place) : undefined;
  if (!stream) return undefined;
  const { first_seq: first, num_deleted: deletions = 0 } = stream.state;
  if (deletions > 0 && deletions <= MAX_LISTED_DELETIONS)
    stream = (await readStream(jetStream, place, { deleted_details: true })) ?? stream;
  const listed = stream.state.deleted?.filter((sequence) => sequence > position && sequence <= reached);
  const expired = Math.max(0, Math.min(first - 1, reached) - position);
  // Other streams remove a message when it is acknowledged, or when its consumer is deleted to be set back.
  const keepsMessages = (stream.config.retention ?? 'limits') === 'limits';
  const lost = keepsMessages
    ? Math.min(reached - position, expired + (listed?.length ?? deletions))
    : Math.max(0, reached - position - (consumer.num_ack_pending ?? 0));
  const canRewind = keepsMessages && expired + (listed?.length ?? 0) < reached - position;
  const isUpperBound = filtersOf(consumer)[0] !== '>' || (keepsMessages && deletions > 0 && !listed);
  return canRewind || lost > 0 ? { position, canRewind, lost, isUpperBound } : undefined;
}

/** Completes a sentence about the stream. */
export function describeLoss({ lost, isUpperBound, position }: Gap): string {
  const count = `${isUpperBound ? 'up to ' : ''}${lost} message${lost === 1 ? '' : 's'}`;
  return `has lost ${count} after sequence ${position}`;
}

function filtersOf({ config }: ConsumerProgress): readonly string[] {
  const { filter_subject, filter_subjects } = config as {
    filter_subject?: string;
    filter_subjects?: string[];
  };
  return filter_subjects?.length ? filter_subjects : [filter_subject || '>'];
}

async function readStream(jetStream: JetStream, place: Place, body?: object) {
  const info = await jetStream.manage({ ...place, verb: 'INFO', body }).catch(unlessMissing);
  return info as StreamReading | undefined;
}

async function nextMessage(jetStream: JetStream, place: Place, seq: number, filter = '>') {
  const request = { ...place, verb: 'MSG.GET', body: { seq, next_by_subj: filter } };
  return storedMessageOf((await jetStream.manage(request)) as MessageInfo);
}

/** The sequence before the first message that was stored after the time, but at most `limit`. */
async function endAt(jetStream: JetStream, place: Place, limit: number, atMs: number): Promise<number> {
  let end = limit;
  let low = 1;
  let high = limit;
  while (low <= high) {
    const middle = Math.floor((low + high) / 2);
    const message = await nextMessage(jetStream, place, middle);
    if (message && message.timeMicros <= atMs * 1_000) low = message.sequence + 1;
    else {
      end = Math.min(end, (message?.sequence ?? end + 1) - 1);
      high = middle - 1;
    }
  }
  return end;
}
