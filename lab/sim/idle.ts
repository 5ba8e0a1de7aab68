// Decides when a simulation may skip idle time, and how much. Decision 72 has the reasons.
import { BACKGROUND_SETTLE_MS, skippableMs } from '../../messaging/background-clock.ts';

const SECOND_MS = 1_000;

export interface BackgroundTimer {
  readonly delayMs: number;
  /** On the timeline, including skipped time. */
  readonly armedAtMs: number;
}

export class IdleDetector {
  readonly #elapsedMs: () => number;
  /** Nothing is skipped until after this time. */
  #busyUntilMs = BACKGROUND_SETTLE_MS;
  #activeFaults = 0;
  #healedAtMs = Number.NEGATIVE_INFINITY;

  constructor(elapsedMs: () => number) {
    this.#elapsedMs = elapsedMs;
  }

  get isIdle(): boolean {
    return this.#activeFaults === 0 && this.#elapsedMs() > this.#busyUntilMs;
  }

  /** Reports a change that background work may have to react to. */
  noteChange(): void {
    this.#busyUntilMs = this.#elapsedMs() + BACKGROUND_SETTLE_MS;
  }

  /** Reports a fault that can lose messages or affect background work. Returns the function that reports its end. */
  noteFault(): () => void {
    let isActive = true;
    this.#activeFaults += 1;
    return () => {
      if (isActive) this.#activeFaults -= 1;
      isActive = false;
      this.#healedAtMs = this.#elapsedMs();
      this.noteChange();
    };
  }

  /**
   * How much of the `freeMs` until the next normal timer can be skipped. It is a multiple of every period of whole
   * seconds up to a minute, so that heartbeats, probes and checks resume at the times at which they would have run.
   */
  skippableMs(freeMs: number, timers: () => Iterable<BackgroundTimer>): number {
    let cycleMs = SECOND_MS;
    const limitMs = skippableMs(freeMs, { cycleMs });
    if (limitMs === 0) return 0;
    for (const { delayMs, armedAtMs } of timers()) {
      if (delayMs > 0 && delayMs <= BACKGROUND_SETTLE_MS && delayMs % SECOND_MS === 0)
        cycleMs *= delayMs / greatestCommonDivisor(cycleMs, delayMs);
      // A resync that has not run since the last fault may still have to repair a lost message.
      if (armedAtMs <= this.#healedAtMs || cycleMs > limitMs) return 0;
    }
    return skippableMs(freeMs, { cycleMs });
  }
}

function greatestCommonDivisor(left: number, right: number): number {
  return right === 0 ? left : greatestCommonDivisor(right, left % right);
}
