// The stored position of a subscription, and where its reader has to start.
//
// A reader stores its position before it acknowledges a message. So if the consumer has acknowledged a message after
// that position, the store has gone back, whether or not any process has seen that happen.
import type { ActorId } from '../../../messaging/identity.ts';
import type { ConsumerPosition, StoredMessage } from '../../../messaging/jetstream.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import {
  markIn,
  outcomesAtRevision,
  type POSITIONS,
  positionId,
  positionRecord,
  readPlainRecord,
  type StreamPosition,
  writePlainRecord,
} from '../../runtime/index.ts';
import type { Source, SubscriptionHost } from './delivery.ts';
import { isUpTo, type Place } from './handover.ts';

export const START: Place = { sequence: 0, timeMicros: 0 };

type ReadAfter = (sequence: number) => Promise<StoredMessage | undefined>;

export class Position {
  private readonly host: SubscriptionHost;
  private readonly source: Source;
  private readonly readAfter: ReadAfter;
  private readonly id: ActorId<typeof POSITIONS>;
  private readonly epoch: number;
  private stored: StreamPosition | undefined;
  private revision = 0;
  private consumerCreatedAt: number | undefined;

  constructor(host: SubscriptionHost, source: Source, readAfter: ReadAfter) {
    this.host = host;
    this.source = source;
    this.readAfter = readAfter;
    this.id = positionId(source.kind.plural, source.key);
    this.epoch = host.view.epoch;
  }

  /** True if the stored position is of this epoch, so that every message up to it is finished. */
  get isCurrent(): boolean {
    return this.stored?.epoch === this.epoch;
  }

  /** The place up to which the actors have applied the stream. `consumer` must have been read before this call. */
  async load(consumer: ConsumerPosition): Promise<Place> {
    const { bucket, world } = this.host;
    const { ackFloor, createdAt } = consumer;
    this.consumerCreatedAt = createdAt;
    const acknowledged = { sequence: ackFloor, timeMicros: Math.ceil(world.clock.now()) * 1_000 };
    const found = await readPlainRecord(bucket, this.id, { confirmed: true });
    this.host.checkEpoch(this.epoch);
    [this.stored, this.revision] = [found?.record.object.spec, found?.revision ?? 0];
    const isRestored = this.stored !== undefined && !this.isCurrent;
    // Deleting the consumer is the way to read a stream again.
    if (!isRestored && this.isNew(consumer)) {
      if (this.stored?.sequence)
        this.warn('the consumer was recreated: reading the stream again', { to: this.stored.sequence });
      if (this.stored) await this.save(START, true);
      return START;
    }
    const known = this.stored ?? (await this.newestMark());
    if (!known) return acknowledged;
    const applied = await this.lastRetained(known);
    const next = applied.sequence < ackFloor ? await this.readAfter(applied.sequence) : undefined;
    const range = { from: known.sequence + 1, to: ackFloor };
    if (!next || next.sequence > ackFloor) {
      if (isRestored && known.sequence < ackFloor)
        this.warn('the store went back, and the stream no longer has the messages since then', range);
    } else if (!isRestored && this.hasOutlived(next)) {
      if (this.stored) this.warn('skipping stream messages that another reader has acknowledged', range);
      return acknowledged;
    } else {
      const what = next.sequence <= known.sequence ? 'the stream' : 'the store';
      this.warn(`${what} is behind the consumer: reading acknowledged messages again`, {
        ...range,
        from: next.sequence,
      });
    }
    return applied;
  }

  /** The position enters the current epoch only once the reader `hasCaughtUp`. Errors: `UNAVAILABLE`. */
  async save({ sequence, timeMicros }: Place, hasCaughtUp: boolean): Promise<void> {
    const { id, stored, consumerCreatedAt } = this;
    const epoch = hasCaughtUp ? this.epoch : (stored?.epoch ?? 0);
    const isSamePlace = stored?.sequence === sequence && stored.timeMicros === timeMicros;
    if (isSamePlace && stored.epoch === epoch && stored.consumerCreatedAt === consumerCreatedAt) return;
    const { continued } = this.source.handover;
    const position = {
      sequence,
      timeMicros,
      epoch,
      consumerCreatedAt,
      ...(continued.length > 0 && { continued }),
    };
    try {
      this.revision = await writePlainRecord(
        this.host.bucket,
        id,
        positionRecord(id, position),
        this.revision,
      );
      this.stored = position;
    } catch (cause) {
      if (!hasCode(cause, 'STALE_REVISION', 'UNSURE')) throw cause;
      throw new TroupeError('UNAVAILABLE', `the position was not stored: ${cause.message}`, { cause });
    }
  }

  /** Another reader may have taken its first batch. The creation time alone would also match a restored consumer. */
  private isNew({ deliveries, createdAt, hasAcknowledged }: ConsumerPosition): boolean {
    const known = this.stored?.consumerCreatedAt ?? createdAt;
    return deliveries === 0 || (createdAt !== known && hasAcknowledged === false);
  }

  /** The last message up to `place` that the stream still has. Any later one is new, whatever its sequence. */
  private async lastRetained(place: Place): Promise<Place> {
    let [low, high] = [0, place.sequence];
    for (let probe = high; low < high; probe = low === 0 ? 1 : Math.ceil((low + high) / 2)) {
      const message = await this.readAfter(probe - 1);
      if (message && isUpTo(message, place)) low = message.sequence;
      else high = probe - 1;
    }
    return { sequence: low, timeMicros: place.timeMicros };
  }

  /**
   * For a store without a position: the newest message that an actor has. Undefined if the consumer can be trusted,
   * because the store has read the stream and has never gone back.
   */
  private async newestMark(): Promise<Place | undefined> {
    const { kind, key } = this.source;
    const view = await this.host.view.ofKind(kind.plural);
    // A temporary view reloads on its own, and until then has the marks that the store has lost.
    await view.untilLoaded(this.epoch);
    await view.idle.loadIfSmall(kind.plural);
    if (this.epoch === 0 && !view.idle.isWhole(kind.plural)) return undefined;
    const stopKeeping = view.idle.keep(kind.plural);
    try {
      await view.idle.load(kind.plural);
      let newest = START;
      for (const entry of view.all(kind.plural)) {
        const mark = outcomesAtRevision(entry.record.actor.outcomes, entry.revision)?.marks?.[key];
        entry.compact();
        if (mark && this.epoch === 0) return undefined;
        if (mark && (mark.timeMicros - newest.timeMicros || mark.sequence - newest.sequence) > 0)
          newest = mark;
      }
      return newest;
    } finally {
      stopKeeping();
    }
  }

  /**
   * COMPAT(0.4.0): its readers acknowledge without storing a position. Reading their messages again is harmless, unless
   * the store has since been compacted past them and has forgotten the deleted actors that had them.
   */
  private hasOutlived({ timeMicros }: StoredMessage): boolean {
    const [mark] = this.host.view.all('compactions');
    const { compactedRevision } = markIn(mark?.record);
    const { compactedAt = Infinity } = mark?.record.object.status ?? {};
    return compactedRevision > Math.max(this.revision, this.epoch) && compactedAt >= timeMicros / 1_000;
  }

  private warn(text: string, range: object): void {
    const { kind, stream } = this.source;
    this.host.world.trace.log('warn', text, { kind: kind.kind, stream, ...range });
  }
}
