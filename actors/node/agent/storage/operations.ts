// Serializes the operations on each volume. An operation that hangs, for example on an unreachable server, cannot be
// cancelled. Callers then get a timeout error that names the operation and its duration.

import type { Clock, Timer } from '../../../../messaging/ports.ts';
import { keyedSerialQueue } from '../../../../messaging/serial-queue.ts';
import { goDuration } from '../../../../schemas/time.ts';

interface PendingStep {
  readonly operation: string;
  readonly since: number;
  readonly done: Promise<void>;
}

export class StepTimeout extends Error {}

export class VolumeOperations {
  /** Runs work after all earlier work on the same volume. */
  readonly serialize = keyedSerialQueue();
  private readonly clock: Clock;
  private readonly timeoutMs: number;
  private readonly pending = new Map<string, PendingStep>();

  constructor(clock: Clock, timeoutMs: number) {
    this.clock = clock;
    this.timeoutMs = timeoutMs;
  }

  /** Runs one step. Rejects on timeout, and also while an earlier step still hangs. */
  async runStep(volume: string, operation: string, work: () => Promise<void>): Promise<void> {
    const before = this.pending.get(volume);
    // The earlier step's outcome is ignored, because steps are retried.
    if (before) await this.withTimeout(volume, { ...before, done: before.done.catch(() => {}) });
    const step = { operation, since: this.clock.monotonic(), done: work() };
    this.pending.set(volume, step);
    const clear = () => {
      if (this.pending.get(volume) === step) this.pending.delete(volume);
    };
    step.done.then(clear, clear);
    await this.withTimeout(volume, step);
  }

  private async withTimeout(volume: string, { operation, since, done }: PendingStep): Promise<void> {
    let timer: Timer | undefined;
    const timeout = new Promise<never>((_, reject) => {
      timer = this.clock.after(this.timeoutMs, () => {
        const duration = goDuration(Math.round((this.clock.monotonic() - since) / 1_000) * 1_000);
        reject(new StepTimeout(`${operation} volume "${volume}" timed out after ${duration}`));
      });
    });
    try {
      await Promise.race([done, timeout]);
    } finally {
      timer?.cancel();
    }
  }
}
