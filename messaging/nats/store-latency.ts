// Tracks how slowly JetStream answers one connection, so that timeouts can follow it, as TCP's do. The timeouts of the
// store are short, to find a new leader quickly. If they were fixed, a store that answers later would never be heard.
import type { Clock } from '../ports.ts';

/** A faster reply extends no timeout. */
const USUAL_MS = 250;
const MAX_ALLOWANCE_MS = 10_000;
/** The latency is forgotten after this long without a reply. */
const MEMORY_MS = 30_000;
/** The factor by which each faster reply lowers the estimate. */
const DECAY = 0.75;
/** Requests that a healthy store answers at once. Creating or copying a stream takes long even then. */
const MEASURED = /\$KV\.|\.STREAM\.(MSG|INFO)\.|^troupe\.[^.]+\.hosting\.[^.]+\.store$/;
/** These wait for the store too. A service with a limited credential reaches it through a host. */
const UNMEASURED = /\.CONSUMER\.CREATE\.|^troupe\.[^.]+\.hosting\./;

export class StoreLatency {
  readonly #clock: Pick<Clock, 'monotonic'>;
  #latencyMs = 0;
  #measuredAt = 0;

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock;
  }

  /** The time to add to a timeout of one round trip. 0 while the store is healthy. */
  get allowanceMs(): number {
    if (this.#latencyMs <= USUAL_MS || this.#clock.monotonic() - this.#measuredAt > MEMORY_MS) return 0;
    return Math.min(2 * this.#latencyMs, MAX_ALLOWANCE_MS);
  }

  /**
   * Records a reply, also one that came after its timeout. Unlike `tookMs`, `elapsedMs` includes the stalls of this
   * process. The latency lies between them, so only `tookMs` raises the estimate, and only `elapsedMs` lowers it.
   */
  observe(subject: string, tookMs: number, elapsedMs = tookMs): void {
    if ((tookMs <= USUAL_MS && this.#latencyMs <= USUAL_MS) || !MEASURED.test(subject)) return;
    const sampleMs = Math.max(tookMs, Math.min(elapsedMs, this.#latencyMs));
    this.#latencyMs = Math.max(Math.min(sampleMs, MAX_ALLOWANCE_MS), this.#latencyMs * DECAY);
    this.#measuredAt = this.#clock.monotonic();
  }
}

export function isStoreRequest(subject: string): boolean {
  return MEASURED.test(subject) || UNMEASURED.test(subject);
}
