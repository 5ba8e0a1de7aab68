// Reads a consumer without gaps, and delivers the messages of each actor one at a time.
//
// An actor remembers only the last message that it received (ledger/stream-marks.ts). That is enough, because a reader
// starts before the oldest unfinished message, and skips nothing: it reads from the stream what was delivered before it
// started, and fails if a later delivery goes missing. Several readers at once are therefore safe, however stale.
import { keyOf } from '../../../messaging/identity.ts';
import type { Consumers, Delivery, StoredMessage } from '../../../messaging/jetstream.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { deliver, type RoutedMessage, route, type Source, type SubscriptionHost } from './delivery.ts';
import { isUpTo, type Place } from './handover.ts';
import { Position, START } from './position.ts';

const MAX_MESSAGES = 256;
const MAX_BYTES = 8 * 1_048_576;
/** How far a reader runs ahead of its oldest unfinished message. The next reader has to repeat that many. */
const MAX_LEAD = 10_000;
const STALE_READ_MS = 1_000;
const FETCH_BYTES = 1_048_576;
const FETCH_WAIT_MS = 2_000;
/** The time between two writes of the position, unless a whole batch waits for its acknowledgement. */
const SAVE_MS = 100;

interface HeldMessage extends RoutedMessage {
  /** Counts the messages of this reader. */
  readonly index: number;
  readonly since: number;
  /** The position while this is the oldest unfinished message. */
  readonly after: Place;
  readonly sizeBytes: number;
  /** Undefined for a message that was read from the stream, until it is redelivered. */
  receipt?: string;
}

export class Reader {
  /** True once it has finished a message or found the consumer empty. */
  hasProgressed = false;
  private readonly host: SubscriptionHost;
  private readonly consumers: Consumers;
  private readonly source: Source;
  private readonly stopping = sharedAbortController();
  /** The unfinished messages by sequence, oldest first. */
  private readonly held = new Map<number, HeldMessage>();
  /** The same messages by actor. The first of each is in flight. */
  private readonly queues = new Map<string, HeldMessage[]>();
  /** Finished messages that can only be acknowledged when they are redelivered. */
  private readonly awaitingReceipt = new Set<number>();
  private receipts: string[] = [];
  private readonly position: Position;
  /** The newest message that is finished or held. */
  private newest = START;
  /** The number of messages that were read from the stream at the start. */
  private backlog = Infinity;
  /** Another reader may have finished the messages up to this sequence. */
  private inherited = 0;
  private batch = MAX_MESSAGES;
  private hasUnsaved = false;
  /** Set while the position is being stored. Aborting it ends the pause after that. */
  private saving: AbortController | undefined;
  private heldBytes = 0;
  private count = 0;
  private onFinished: (() => void) | undefined;

  constructor(host: SubscriptionHost, consumers: Consumers, source: Source) {
    this.host = host;
    this.consumers = consumers;
    this.source = source;
    this.position = new Position(host, source, (sequence) => this.readAfter(sequence));
  }

  /** True once it has finished the messages that the consumer had delivered before it started. */
  get hasCaughtUp(): boolean {
    const [oldest] = this.held.values();
    return (oldest?.index ?? this.count + 1) > this.backlog;
  }

  /** Makes {@link run} reject with `reason`. */
  stop(reason: unknown): void {
    this.stopping.abort(reason);
    this.saving?.abort();
    this.onFinished?.();
  }

  /** Never resolves. `revision` is one that the store is known to have reached. */
  async run(revision: number): Promise<never> {
    const { consumers, source, host } = this;
    const currentRevision = () => Math.max(revision, host.view.revision);
    const ref = { stream: source.stream, consumer: source.consumer };
    const startedAt = currentRevision();
    const consumer = await consumers.position(ref);
    const { ackFloor, delivered, pending, maxUnacknowledged = Infinity } = consumer;
    const applied = await this.position.load(consumer);
    this.newest = applied;
    this.inherited = delivered;
    this.batch = Math.min(MAX_MESSAGES, maxUnacknowledged);
    // The floor moves only with redeliveries, so short-lived readers that all start there would make no progress.
    const from =
      pending > 0 && !this.position.isCurrent ? Math.min(applied.sequence, ackFloor) : applied.sequence;
    let read = await this.readDelivered(from, delivered, startedAt);
    if (pending > 0 && Math.max(read, ackFloor) < delivered) {
      // A deposed or newly elected leader of the stream can lack its newest messages for a moment.
      await host.world.clock.sleep(STALE_READ_MS, this.stopping.signal);
      read = await this.readDelivered(read, delivered, startedAt);
    }
    this.backlog = this.count;
    this.acknowledge();
    let number = consumer.deliveries;
    for (;;) {
      await this.untilRoom();
      const since = currentRevision();
      const limits = { count: MAX_MESSAGES - this.held.size, bytes: FETCH_BYTES, waitMs: FETCH_WAIT_MS };
      const deliveries = await consumers.fetch(ref, limits, this.stopping.signal);
      this.stopping.signal.throwIfAborted();
      this.hasProgressed ||= deliveries.length === 0;
      // If the stream has lost its end, the consumer skips the new messages that get those sequence numbers.
      if (read < delivered) read = await this.readDelivered(read, delivered, since);
      for (const delivery of deliveries) {
        number += 1;
        if (delivery.number !== number)
          throw new TroupeError('UNAVAILABLE', 'a delivery was lost, or went to another replica');
        read = Math.max(read, delivery.sequence);
        // A consumer that was restored, or created after a restore, is behind the actors.
        if (delivery.sequence > delivered && isUpTo(delivery, applied)) this.acknowledge(delivery.receipt);
        else this.receive(delivery, since);
      }
    }
  }

  /** Reads the messages after `from` that the consumer has passed. Resolves to the sequence that it has reached. */
  private async readDelivered(from: number, delivered: number, since: number): Promise<number> {
    let sequence = from;
    while (sequence < delivered) {
      await this.untilRoom();
      const message = await this.readAfter(sequence);
      if (!message) break;
      if (message.sequence > delivered) return delivered;
      this.hold(message, since);
      sequence = message.sequence;
    }
    return sequence;
  }

  private readAfter(sequence: number): Promise<StoredMessage | undefined> {
    const { stream, subscription } = this.source;
    return this.consumers.read(stream, subscription.subject ?? '>', sequence + 1);
  }

  private receive(delivery: Delivery, since: number): void {
    const { sequence, receipt } = delivery;
    const held = this.held.get(sequence);
    if (held) held.receipt = receipt;
    else if (this.awaitingReceipt.delete(sequence)) this.acknowledge(receipt);
    else this.hold(delivery, since, receipt);
  }

  private hold(stored: StoredMessage, since: number, receipt?: string): void {
    const sizeBytes = stored.data.length + JSON.stringify(stored.headers).length;
    this.count += 1;
    const after = this.newest;
    const timeMicros = Math.max(stored.timeMicros, after.timeMicros);
    if (!isUpTo(stored, after)) this.newest = { sequence: stored.sequence, timeMicros };
    const message = { ...route(this.source, stored), index: this.count, since, after, sizeBytes, receipt };
    this.held.set(stored.sequence, message);
    this.heldBytes += sizeBytes;
    const key = keyOf(message.to);
    const queue = this.queues.get(key) ?? [];
    this.queues.set(key, queue);
    if (queue.push(message) === 1) this.drain(key, queue).catch((error) => this.stop(error));
  }

  private async drain(key: string, queue: HeldMessage[]): Promise<void> {
    const { signal } = this.stopping;
    for (let message = queue[0]; message; message = queue[0]) {
      const { stored, since } = message;
      const source = { ...this.source, key: this.source.handover.keyOf(stored) };
      const isRepeat = stored.sequence <= this.inherited || source.key !== this.source.key;
      if (!source.handover.isFinished(stored))
        await deliver(this.host, source, message, { since, isRepeat, signal });
      queue.shift();
      this.held.delete(message.stored.sequence);
      this.heldBytes -= message.sizeBytes;
      this.hasProgressed = true;
      if (!message.receipt && this.awaitingReceipt.size < MAX_LEAD)
        this.awaitingReceipt.add(message.stored.sequence);
      this.acknowledge(message.receipt);
      this.onFinished?.();
    }
    this.queues.delete(key);
  }

  /** Stores the position, and then sends the receipt. A lost acknowledgement only causes a redelivery. */
  private acknowledge(receipt?: string): void {
    if (receipt && this.receipts.length < MAX_LEAD) this.receipts.push(receipt);
    this.hasUnsaved = true;
    if (!this.saving) this.keepSaving().catch((error) => this.stop(error));
    else if (this.receipts.length >= this.batch) this.saving.abort();
  }

  private async keepSaving(): Promise<void> {
    const { stream, consumer } = this.source;
    while (this.hasUnsaved) {
      this.hasUnsaved = false;
      this.saving = new AbortController();
      const receipts = this.receipts.splice(0);
      const [oldest] = this.held.values();
      await this.position.save(oldest?.after ?? this.newest, this.hasCaughtUp);
      for (let at = 0; at < receipts.length; at += MAX_MESSAGES)
        await this.consumers.ack({ stream, consumer }, receipts.slice(at, at + MAX_MESSAGES));
      if (this.count > 0 && !this.stopping.signal.aborted)
        await this.host.world.clock.sleep(SAVE_MS, this.saving.signal);
    }
    this.saving = undefined;
  }

  private async untilRoom(): Promise<void> {
    for (;;) {
      this.stopping.signal.throwIfAborted();
      const [oldest] = this.held.values();
      const lead = oldest ? this.count - oldest.index : 0;
      if (this.held.size < MAX_MESSAGES && this.heldBytes < MAX_BYTES && lead < MAX_LEAD) return;
      await new Promise<void>((resolve) => {
        this.onFinished = resolve;
      });
    }
  }
}
