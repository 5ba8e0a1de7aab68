// Controls the lifetime of faults: injects each one, waits for its duration and heals it. When the fault phase ends,
// every active fault is healed.
import type { Clock } from '../../messaging/ports.ts';
import type { Heal } from './world.ts';

export interface FaultPhase {
  readonly clock: Clock;
  /** Aborted at the end of the fault phase. */
  readonly signal: AbortSignal;
  /** Infinite if the length of the phase is not known in advance. */
  readonly durationMs: number;
}

export class FaultDriver {
  readonly #phase: FaultPhase;

  constructor(phase: FaultPhase) {
    this.#phase = phase;
  }

  /** Resolves when the fault is healed. `onEnd` is called just before healing starts. */
  async injectFor(
    durationMs: number,
    inject: () => Heal | Promise<Heal | undefined>,
    onEnd?: () => void,
  ): Promise<void> {
    const injected = inject();
    const heal = injected instanceof Promise ? await injected : injected;
    await this.sleep(durationMs);
    onEnd?.();
    await heal?.();
  }

  /** Resolves early if the fault phase ends. */
  async sleep(ms: number): Promise<void> {
    const { clock, signal, durationMs } = this.#phase;
    const waitMs = Math.min(ms, durationMs + 1);
    if (waitMs === Number.POSITIVE_INFINITY) await untilAborted(signal);
    else if (waitMs > 0) await clock.sleep(waitMs, signal);
  }
}

function untilAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve(), { once: true });
  });
}
