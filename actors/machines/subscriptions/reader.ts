// Reads a consumer without gaps, and delivers the messages of each actor one at a time.
//
// An actor remembers only the last message that it received (store/stream-marks.ts). That is enough, because a reader
// starts at the consumer's acknowledgement floor and skips nothing: it reads from the stream what was delivered before
// it started, and fails if a later delivery goes missing. Several readers at once are therefore safe, however stale.
import { keyOf } from '../../../messaging/identity.ts';
import type { Consumers, Delivery, StoredMessage } from '../../../messaging/jetstream.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { deliver, type RoutedMessage, route, type Source, type SubscriptionHost } from './delivery.ts';

const MAX_MESSAGES = 256;
const MAX_BYTES = 8 * 1_048_576;
/** How far a reader runs ahead of its oldest unfinished message. The next reader has to repeat that many. */
const MAX_LEAD = 10_000;
const STALE_READ_MS = 1_000;
const FETCH_BYTES = 1_048_576;
const FETCH_WAIT_MS = 2_000;

interface HeldMessage extends RoutedMessage {
  /** Counts the messages of this reader. */
  readonly index: number;
  readonly since: number;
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
  private isAcknowledging = false;
  private heldBytes = 0;
  private count = 0;
  private onFinished: (() => void) | undefined;

  constructor(host: SubscriptionHost, consumers: Consumers, source: Source) {
    this.host = host;
    this.consumers = consumers;
    this.source = source;
  }

  /** Makes {@link run} reject with `reason`. */
  stop(reason: unknown): void {
    this.stopping.abort(reason);
    this.onFinished?.();
  }

  /** Never resolves. `revision` is one that the store is known to have reached. */
  async run(revision: number): Promise<never> {
    const { consumers, source, host } = this;
    const currentRevision = () => Math.max(revision, host.view.revision);
    const ref = { stream: source.stream, consumer: source.consumer };
    let number = await this.readDelivered(currentRevision());
    for (;;) {
      await this.untilRoom();
      const since = currentRevision();
      const limits = { count: MAX_MESSAGES - this.held.size, bytes: FETCH_BYTES, waitMs: FETCH_WAIT_MS };
      const deliveries = await consumers.fetch(ref, limits, this.stopping.signal);
      this.stopping.signal.throwIfAborted();
      this.hasProgressed ||= deliveries.length === 0;
      for (const delivery of deliveries) {
        number += 1;
        if (delivery.number !== number)
          throw new TroupeError('UNAVAILABLE', 'a delivery was lost, or went to another replica');
        this.receive(delivery, since);
      }
    }
  }

  /** Reads the messages that were delivered before and may be unfinished. Resolves to the number of deliveries. */
  private async readDelivered(since: number): Promise<number> {
    const { stream, consumer } = this.source;
    const { ackFloor, delivered, deliveries, pending } = await this.consumers.position({ stream, consumer });
    for (let sequence = ackFloor; pending > 0 && sequence < delivered; ) {
      await this.untilRoom();
      const message = await this.readAfter(sequence);
      if (!message || message.sequence > delivered) break;
      this.hold(message, since);
      sequence = message.sequence;
    }
    return deliveries;
  }

  /** A deposed or newly elected leader of the stream can lack its newest messages for a moment. */
  private async readAfter(sequence: number): Promise<StoredMessage | undefined> {
    const { stream, subscription } = this.source;
    const read = () => this.consumers.read(stream, subscription.subject ?? '>', sequence + 1);
    const message = await read();
    if (message) return message;
    await this.host.world.clock.sleep(STALE_READ_MS, this.stopping.signal);
    return read();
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
    const message = { ...route(this.source, stored), index: this.count, since, sizeBytes, receipt };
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
      await deliver(this.host, this.source, message, { since: message.since, signal });
      queue.shift();
      this.held.delete(message.stored.sequence);
      this.heldBytes -= message.sizeBytes;
      this.hasProgressed = true;
      if (message.receipt) this.acknowledge(message.receipt);
      else if (this.awaitingReceipt.size < MAX_LEAD) this.awaitingReceipt.add(message.stored.sequence);
      this.onFinished?.();
    }
    this.queues.delete(key);
  }

  /** Sends one batch at a time. A lost acknowledgement only causes a redelivery. */
  private acknowledge(receipt?: string): void {
    if (receipt && this.receipts.length < MAX_LEAD) this.receipts.push(receipt);
    if (this.isAcknowledging || this.receipts.length === 0) return;
    const { stream, consumer } = this.source;
    this.isAcknowledging = true;
    void this.consumers
      .ack({ stream, consumer }, this.receipts.splice(0, MAX_MESSAGES))
      .catch((error) => this.stop(error))
      .then(() => {
        this.isAcknowledging = false;
        this.acknowledge();
      });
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
