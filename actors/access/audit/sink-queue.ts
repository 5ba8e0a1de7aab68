// The bounded queue in front of one audit sink. Requests never wait for it: when it is full, new events are dropped and
// counted. A batch that fails is retried.

import { asTroupeError } from '../../../messaging/envelope.ts';
import type { Clock, Trace } from '../../../messaging/ports.ts';
import { exponential, keepRunning } from '../../../messaging/retry.ts';

export interface AuditSink {
  /** The label of its metrics. */
  readonly name: string;
  /**
   * Stores events, each a line of JSON without the line feed, and calls `onStored` as they are stored. If it rejects,
   * the others are offered again.
   */
  write(lines: readonly Buffer[], onStored: (count: number) => void): Promise<void>;
}

/** Includes the batch that is being written. */
export const QUEUE_LIMITS = { bytes: 16 * 2 ** 20 };
const BATCH_BYTES = 2 ** 20;
const RETRY_DELAY = exponential(100, 5_000);
const WARNING_INTERVAL_MS = 60_000;

export class SinkQueue {
  readonly sink: AuditSink;
  queuedBytes = 0;
  written = 0;
  dropped = 0;
  readonly #world: { readonly clock: Clock; readonly trace: Trace };
  readonly #closed = new AbortController();
  readonly #warnedAt = new Map<string, number>();
  #lines: Buffer[] = [];
  #draining: Promise<void> | undefined;

  constructor(sink: AuditSink, world: { readonly clock: Clock; readonly trace: Trace }) {
    this.sink = sink;
    this.#world = world;
  }

  push(line: Buffer): void {
    if (this.#closed.signal.aborted || this.queuedBytes + line.length > QUEUE_LIMITS.bytes) {
      this.dropped += 1;
      this.#warn('audit events are being dropped', { dropped: this.dropped });
      return;
    }
    this.#lines.push(line);
    this.queuedBytes += line.length;
    this.#draining ??= this.#drain();
  }

  /** Waits up to `withinMs` for the sink, and drops what is left. */
  async close(withinMs: number): Promise<void> {
    if (this.#draining)
      await Promise.race([this.#draining, this.#world.clock.sleep(withinMs, this.#closed.signal)]);
    this.#closed.abort();
    this.dropped += this.#lines.length;
    this.#lines = [];
    this.queuedBytes = 0;
    if (this.dropped > 0)
      this.#warn('the audit log is closed, and has dropped events', { dropped: this.dropped });
  }

  async #drain(): Promise<void> {
    // The sink runs after the request's own code, and the events of one turn share a batch.
    await undefined;
    const onStored = (count: number) => {
      for (const line of this.#lines.splice(0, count)) {
        this.queuedBytes -= line.length;
        this.written += 1;
      }
    };
    const onError = (error: unknown) =>
      this.#warn('failed to write audit events', { message: asTroupeError(error).message });
    const policy = { clock: this.#world.clock, delayMs: RETRY_DELAY, onError };
    await keepRunning(policy, this.#closed.signal, async (progressed) => {
      while (this.#lines.length > 0) {
        await this.sink.write(this.#nextBatch(), onStored);
        progressed();
      }
      this.#draining = undefined;
      return 'done';
    });
  }

  #nextBatch(): Buffer[] {
    let count = 0;
    for (let bytes = 0; bytes < BATCH_BYTES && count < this.#lines.length; count += 1)
      bytes += this.#lines[count]!.length;
    return this.#lines.slice(0, count);
  }

  #warn(message: string, fields: Record<string, unknown>): void {
    const now = this.#world.clock.monotonic();
    if (now - (this.#warnedAt.get(message) ?? Number.NEGATIVE_INFINITY) < WARNING_INTERVAL_MS) return;
    this.#warnedAt.set(message, now);
    this.#world.trace.log('warn', message, { sink: this.sink.name, ...fields });
  }
}
