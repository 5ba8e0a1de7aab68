// Makes restored streams agree with the restored records. A stream is saved after the records, so it can have messages
// that the actors would publish again, too late for its duplicate window:
//
// - A message that is in a restored outbox is removed from that outbox. A deleted actor goes with its last message,
//   and leaves a tombstone, because the message that it applied can be delivered again.
// - A message that an actor decided after the records is deleted from the stream. The actor decides it again if its
//   cause recurs, and otherwise has lost the step that published it. The backup must name that actor or that ID for the
//   stream, because any publisher can use an ID of the form `<uid>-<number>`.
import { outboxOf } from '../../actors/machines/index.ts';
import {
  type ActorRecord,
  encodeTombstone,
  epochIn,
  isPending,
  OUTCOME_WINDOW_MS,
  outcomesAtRevision,
  type RecordOf,
  smallestOutcomes,
} from '../../actors/runtime/index.ts';
import { MAX_MARKER_BYTES } from '../../messaging/buckets.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import type { StoredMessage } from '../../messaging/jetstream.ts';
import type { NatsAdmin } from '../../messaging/nats/admin.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { streamsWith } from './backup-commits.ts';
import type { Backup } from './backup-file.ts';
import { describeStream } from './inventory.ts';
import { clusterKey } from './object-stream.ts';
import { MESSAGE_ID, numberedId, publicationsOf, type QueuedPublication, recordOf } from './publications.ts';
import type { SavedStream, SavedTombstone, Transfer } from './saved-stream.ts';
import type { StoredRecord } from './snapshot.ts';

/** How far the clock of a host may be ahead of that of NATS. */
const CLOCK_SKEW_MICROS = 60e6;
/** The shortest duplicate window that nats-server accepts. */
const MIN_WINDOW_MS = 100;
const NANOS_PER_MS = 1e6;

interface Sender {
  readonly key: string;
  /** The number in the ID of its last message. */
  readonly lastNumber: number;
  readonly queued: readonly QueuedPublication[];
  /** The sequences of those that a stream has had. */
  readonly published: Set<number>;
}

type Queued = readonly [sender: Sender, publication: QueuedPublication];

export class RestoredPublications {
  readonly #backup: Backup;
  /** By UID. */
  readonly #senders = new Map<string, Sender>();
  readonly #queuedIds = new Set<string>();
  /** The records were saved after this time. */
  readonly #newestMicros: number;

  constructor(backup: Backup) {
    const { cluster, records } = backup;
    this.#backup = backup;
    const stored = records.find(({ key }) => key === clusterKey(cluster));
    const epoch = epochIn(stored && (recordOf(stored) as RecordOf<'clusters'> | undefined)).revision;
    let newestMicros = 0;
    for (const one of records) {
      const record = recordOf(one);
      if (!record) continue;
      const sequence = outboxOf(record)?.sequence ?? 0;
      const sender = { key: one.key, lastNumber: epoch + sequence, queued: publicationsOf(record) };
      this.#senders.set(record.object.metadata.uid ?? '', { ...sender, published: new Set() });
      for (const { id } of sender.queued) this.#queuedIds.add(id);
      newestMicros = Math.max(newestMicros, newestTimeIn(record));
    }
    this.#newestMicros = newestMicros;
  }

  /** True if {@link align} may delete messages of the stream. */
  mayDelete({ config, later }: SavedStream): boolean {
    if (config.sealed || config.max_msgs_per_subject === 1) return false;
    return later !== undefined && later.senders.length + later.ids.length > 0;
  }

  /** Call when the stream is restored, and before the streams that copy it. Errors: those of `admin`. */
  async align(admin: NatsAdmin, stream: SavedStream, transfer: Transfer): Promise<void> {
    try {
      await this.#align(admin, stream, transfer);
    } catch (error) {
      if (!hasCode(error, 'FORBIDDEN')) throw error;
      transfer.warn(`actors may publish messages of ${describeStream(stream)} again: ${error.message}`);
    }
  }

  /** The backup without the messages in its outboxes that the aligned streams have. */
  aligned(): Backup {
    const changed = [...this.#senders.values()].filter(({ published }) => published.size > 0);
    const byKey = new Map(changed.map(({ key, published }) => [key, published]));
    const tombstones = [...(this.#backup.tombstones ?? [])];
    const records = this.#backup.records.flatMap((one) => {
      const rest = byKey.has(one.key) ? withoutMessages(one, byKey.get(one.key)!) : one;
      if (!rest) tombstones.push(...tombstoneOf(one, this.#newestMicros / 1_000));
      return rest ?? [];
    });
    return { ...this.#backup, records, tombstones };
  }

  async #align(admin: NatsAdmin, stream: SavedStream, transfer: Transfer): Promise<void> {
    const { name, config, later } = stream;
    const queued = this.#queuedFor(stream);
    const mayDelete = this.mayDelete(stream);
    if (queued.size === 0 && !mayDelete) return;
    const reader = new Reader(admin, stream, (await admin.info(name)).state.last_seq, transfer);
    const start =
      later?.afterSequence ?? (await reader.sequenceBefore(this.#newestMicros - CLOCK_SKEW_MICROS));
    const senders = new Set(later?.senders);
    const ids = new Set(later?.ids.filter((id) => !this.#queuedIds.has(id)));
    let deleted = 0;
    let hasDeletedOwnId = false;
    for await (const { id, sequence, headers } of reader.messages(start)) {
      if (markPublished(queued.get(id), stream)) continue;
      const numbered = numberedId(id);
      const sender = numbered && this.#senders.get(numbered.uid);
      const isLater = numbered && senders.has(numbered.uid) && numbered.number > (sender?.lastNumber ?? 0);
      if (!isLater && !ids.has(id)) continue;
      if (isLater && sender) markEarlier(sender, Number.POSITIVE_INFINITY, stream);
      // A message that has replaced its subject's value is replaced by its repetition.
      if (!mayDelete || headers['Nats-Rollup']) continue;
      await admin.deleteMessage(name, sequence);
      deleted += 1;
      hasDeletedOwnId ||= ids.has(id);
    }
    // An actor whose host has crashed can still have a message in its outbox that it published long before.
    if ([...queued.values()].flat().some(([{ published }, { sequence }]) => !published.has(sequence))) {
      const startMicros = await reader.timeAfter(start);
      const from = await reader.sequenceBefore(startMicros - Number(config.duplicate_window ?? 0) / 1_000);
      for await (const { id } of reader.messages(from, start)) markPublished(queued.get(id), stream);
    }
    if (hasDeletedOwnId) await forgetIds(admin, name, transfer);
    if (deleted > 0)
      transfer.warn(
        `${describeStream(stream)} is restored without the messages that actors published after their ` +
          `records were saved: ${deleted}`,
      );
  }

  /** By ID. */
  #queuedFor(stream: SavedStream): Map<string, Queued[]> {
    const queued = new Map<string, Queued[]>();
    for (const sender of this.#senders.values())
      for (const one of sender.queued)
        if (streamsWith(one, [stream]).size > 0)
          queued.set(one.id, [...(queued.get(one.id) ?? []), [sender, one]]);
    return queued;
  }
}

/** False if no outbox has the message. */
function markPublished(queued: readonly Queued[] | undefined, stream: SavedStream): boolean {
  for (const [sender, { sequence, stream: lane }] of queued ?? []) {
    sender.published.add(sequence);
    if (lane) markEarlier(sender, sequence, stream);
  }
  return queued !== undefined;
}

/**
 * An outbox publishes to a stream in order, so the earlier messages have had their outcome. If the stream lacks one
 * although it removes none, it has refused that message, which stays in the outbox to become a dead letter.
 */
function markEarlier({ queued, published }: Sender, before: number, { name, config }: SavedStream): void {
  if (config.retention === 'limits' && config.max_msgs_per_subject <= 0 && !config.allow_rollup_hdrs) return;
  for (const { stream, sequence } of queued)
    if (stream === name && sequence < before) published.add(sequence);
}

/** The stored form is changed in place, so that its shared values stay shared. Undefined if only the outbox kept it. */
function withoutMessages(stored: StoredRecord, published: ReadonlySet<number>): StoredRecord | undefined {
  const record = decode(stored.value) as ActorRecord;
  const rest = outboxOf(record)!.messages!.filter(({ sequence }) => !published.has(sequence));
  const outgoing = { ...outboxOf(record)!, messages: rest.length > 0 ? rest : undefined };
  if (outgoing.isDeleted && !isPending(outgoing) && !record.object.metadata.finalizers?.length)
    return undefined;
  return { ...stored, value: encode({ ...record, actor: { ...record.actor, outgoing } }) };
}

/** Empty unless the actor remembers a message from a stream or from another actor. */
function tombstoneOf(stored: StoredRecord, nowMs: number): SavedTombstone[] {
  const table = outcomesAtRevision(recordOf(stored)!.actor.outcomes, stored.revision);
  if (!table?.marks && !table?.deliveries?.senders) return [];
  const markerOf = (outcomes: typeof table | undefined) =>
    encodeTombstone({ outcomes: { ...outcomes, current: { isOutcomeOnly: true } } });
  const whole = markerOf(table);
  const marker = whole.length > MAX_MARKER_BYTES ? markerOf(smallestOutcomes(table, nowMs)) : whole;
  return [{ key: stored.key, marker: Buffer.from(marker).toString('latin1') }];
}

function newestTimeIn({ object, actor }: ActorRecord): number {
  const createdAt = Date.parse(object.metadata.creationTimestamp ?? '') || 0;
  const marks = Object.values(actor.outcomes?.marks ?? {}).map(({ timeMicros }) => timeMicros);
  const requests = Object.values(actor.outcomes?.sessions ?? {}).map(
    ({ until }) => until - OUTCOME_WINDOW_MS,
  );
  return Math.max(Math.max(createdAt, actor.storedAt ?? 0, ...requests) * 1_000, ...marks);
}

/** The server remembers a deleted message's ID for the rest of the duplicate window, and would drop its repetition. */
async function forgetIds(admin: NatsAdmin, stream: string, { clock }: Transfer): Promise<void> {
  const { config } = await admin.info(stream);
  await admin.update({ ...config, duplicate_window: MIN_WINDOW_MS * NANOS_PER_MS });
  await clock.sleep(5 * MIN_WINDOW_MS);
  await admin.update(config);
}

/** Reads a stream without a consumer, which a work queue would refuse. */
class Reader {
  readonly #admin: NatsAdmin;
  readonly #stream: SavedStream;
  readonly #lastSequence: number;
  readonly #transfer: Transfer;

  constructor(admin: NatsAdmin, stream: SavedStream, lastSequence: number, transfer: Transfer) {
    this.#lastSequence = lastSequence;
    this.#admin = admin;
    this.#stream = stream;
    this.#transfer = transfer;
  }

  /** Those with an ID, after one sequence and up to another. */
  async *messages(
    after: number,
    last = Number.POSITIVE_INFINITY,
  ): AsyncGenerator<StoredMessage & { id: string }> {
    const { signal, step } = this.#transfer;
    const { name } = this.#stream;
    step?.update(`comparing ${describeStream(this.#stream)} with the actors`);
    const end = Math.min(last, this.#lastSequence);
    for (let sequence = after; sequence < end; ) {
      if (signal?.aborted) throw new TroupeError('TIMEOUT', 'interrupted');
      const message = await this.#admin.nextMessage(name, sequence + 1);
      if (!message || message.sequence > end) return;
      const id = message.headers[MESSAGE_ID];
      if (id !== undefined) yield { ...message, id };
      sequence = message.sequence;
    }
  }

  /** The last sequence that is older than the time. */
  async sequenceBefore(timeMicros: number): Promise<number> {
    let low = 0;
    let high = this.#lastSequence;
    while (low < high) {
      const probe = Math.ceil((low + high) / 2);
      const message = await this.#admin.nextMessage(this.#stream.name, probe);
      if (message && message.timeMicros < timeMicros) low = message.sequence;
      else high = probe - 1;
    }
    return low;
  }

  /** The time of the first message after the sequence, or else of the last message. */
  async timeAfter(sequence: number): Promise<number> {
    const { name } = this.#stream;
    const next = await this.#admin.nextMessage(name, sequence + 1);
    const message =
      next ?? (await this.#admin.nextMessage(name, await this.sequenceBefore(Number.POSITIVE_INFINITY)));
    return message?.timeMicros ?? 0;
  }
}
