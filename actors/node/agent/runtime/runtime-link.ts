// Holds calls to the container runtime while it is unavailable, so that an outage does not fail pods. One shared health
// check retries with back-off, and the node reports that it is not ready in the meantime. The back-off doubles from
// `runtimeRetryInitialMs` up to `runtimeRetryMaxMs`. A runtime that stays silent is as unavailable as one that refuses.

import { asTroupeError } from '../../../../messaging/envelope.ts';
import type { Clock } from '../../../../messaging/ports.ts';
import { exponential, poll } from '../../../../messaging/retry.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { type Runtime, runtimeErrorKind } from '../../ports/runtime.ts';
import type { AgentLimits } from '../limits.ts';
import { answersWithin, watchSilence } from './runtime-health.ts';

/** A runtime is unavailable after this long a silence. */
const MAX_SILENCE_MS = 30_000;
/** Services stop using the pods of a node that is not ready, so a supervised runtime has this long to restart. */
const RESTART_GRACE_MS = 10_000;
/** A call that times out after this long a silence failed because of the runtime, and not because of its pod. */
const SUSPECT_SILENCE_MS = 15_000;

/** Why the runtime is unavailable, or undefined if it is available. */
export type RuntimeFailure = string | undefined;

export interface RuntimeLinkOptions {
  readonly runtime: Runtime;
  readonly clock: Clock;
  readonly limits: AgentLimits;
  readonly signal: AbortSignal;
  readonly isSupervised?: boolean;
  readonly onFailure: (failure: RuntimeFailure) => void;
}

export class RuntimeLink {
  private readonly options: RuntimeLinkOptions;
  private recovery: Promise<void> | undefined;
  private silentMs = 0;
  private hasAnswered = false;
  private hasRecovered = false;

  constructor(options: RuntimeLinkOptions) {
    this.options = options;
  }

  /** Detects a hung runtime, also while no pod needs it. Runs until the agent stops. */
  watch(): Promise<void> {
    return watchSilence(this.options, (silentMs) => {
      // The recovery has its own check, which may have been answered since the last of these.
      this.silentMs = this.hasRecovered ? 0 : silentMs;
      this.hasRecovered = false;
      if (this.silentMs >= MAX_SILENCE_MS) this.onSilence();
    });
  }

  /** Retries while the runtime is unavailable, then returns its result or error. Rejects when the agent stops. */
  async call<T>(operation: (runtime: Runtime) => Promise<T>): Promise<T> {
    const { runtime, signal, isSupervised } = this.options;
    // Not retry(): all callers wait for one shared probe, and have no delay of their own.
    for (;;) {
      while (this.recovery && !signal.aborted) await this.recovery;
      if (signal.aborted) throw new TroupeError('UNAVAILABLE', 'the agent is stopping');
      try {
        const result = await operation(runtime);
        this.hasAnswered = true;
        return result;
      } catch (error) {
        const kind = runtimeErrorKind(error);
        if (kind === 'unavailable')
          this.onUnavailable(
            asTroupeError(error).message,
            isSupervised && this.hasAnswered ? RESTART_GRACE_MS : 0,
          );
        else if (kind === 'timeout' && this.silentMs >= SUSPECT_SILENCE_MS) this.onSilence();
        else throw error;
      }
    }
  }

  private onSilence(): void {
    this.onUnavailable(`it has not answered for ${this.silentMs / 1_000}s`, 0);
  }

  private onUnavailable(failure: string, graceMs: number): void {
    if (this.recovery) return;
    const { clock, signal, onFailure } = this.options;
    const report = clock.after(graceMs, () => signal.aborted || onFailure(failure));
    this.recovery = this.probe().finally(() => {
      report.cancel();
      this.recovery = undefined;
      this.silentMs = 0;
      this.hasRecovered = true;
      if (!signal.aborted) onFailure(undefined);
    });
  }

  private async probe(): Promise<void> {
    const { runtime, clock, limits, signal } = this.options;
    const delayMs = exponential(limits.runtimeRetryInitialMs, limits.runtimeRetryMaxMs);
    await poll({ clock, delayMs, waitsFirst: true }, signal, () =>
      answersWithin(runtime, clock, MAX_SILENCE_MS),
    );
  }
}
