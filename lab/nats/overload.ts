// Keeps an overloaded computer from ending a short `ack_wait`, which would be a second fault in the run.
import { systemClock } from '../../messaging/system/clock.ts';
import type { NatsRun } from './run.ts';

const SAMPLE_MS = 150;
/** A wait for a CPU does not use up a longer `ack_wait`. */
const SHORT_ACK_WAIT_MS = 10_000;

export class Overload {
  /** When the test last restarted `ack_wait`, because a process mostly waited for a CPU. */
  lastMs: number | undefined;
  /** Whether a process has mostly waited for a CPU at some time, whatever its `ack_wait`. */
  hasOccurred = false;
  readonly #run: NatsRun;
  #sample: { atMs: number; waitedMs: number } | undefined;

  constructor(run: NatsRun) {
    this.#run = run;
  }

  compensate(): void {
    const { deliveries, instances, mode } = this.#run;
    const previous = this.#sample;
    const atMs = systemClock().monotonic();
    if (!mode.compensatesOverload || (previous && atMs - previous.atMs < SAMPLE_MS)) return;
    const waitedMs = instances.reduce((sum, { process }) => sum + (process?.cpuWaitMs ?? 0), 0);
    this.#sample = { atMs, waitedMs };
    if (!previous) return;
    const elapsedMs = atMs - previous.atMs;
    // A late sample shows that the proxy has waited.
    if (waitedMs - previous.waitedMs < elapsedMs / 2 && elapsedMs < 4 * SAMPLE_MS) return;
    this.hasOccurred = true;
    if ((deliveries.currentAckWaitMs ?? Infinity) > SHORT_ACK_WAIT_MS) return;
    this.lastMs = atMs;
    deliveries.extend();
  }
}
