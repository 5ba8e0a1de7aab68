// Holds calls to the container runtime while it is unavailable, so that an outage does not fail pods. One shared health
// check retries with back-off, and the node reports that it is not ready in the meantime. The back-off doubles from
// `runtimeRetryInitialMs` up to `runtimeRetryMaxMs`.

import { asTroupeError } from '../../../../messaging/envelope.ts';
import type { Clock } from '../../../../messaging/ports.ts';
import { exponential, poll } from '../../../../messaging/retry.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { type Runtime, runtimeErrorKind } from '../../ports/runtime.ts';
import type { AgentLimits } from '../limits.ts';

/** Why the runtime is unavailable, or undefined if it is available. */
export type RuntimeFailure = string | undefined;

export interface RuntimeLinkOptions {
  readonly runtime: Runtime;
  readonly clock: Clock;
  readonly limits: AgentLimits;
  readonly signal: AbortSignal;
  readonly onFailure: (failure: RuntimeFailure) => void;
}

export class RuntimeLink {
  private readonly options: RuntimeLinkOptions;
  private recovery: Promise<void> | undefined;

  constructor(options: RuntimeLinkOptions) {
    this.options = options;
  }

  /** Retries while the runtime is unavailable, then returns its result or error. Rejects when the agent stops. */
  async call<T>(operation: (runtime: Runtime) => Promise<T>): Promise<T> {
    const { runtime, signal } = this.options;
    // Not retry(): all callers wait for one shared probe, and have no delay of their own.
    for (;;) {
      while (this.recovery && !signal.aborted) await this.recovery;
      if (signal.aborted) throw new TroupeError('UNAVAILABLE', 'the agent is stopping');
      try {
        return await operation(runtime);
      } catch (error) {
        if (runtimeErrorKind(error) !== 'unavailable') throw error;
        this.onUnavailable(error);
      }
    }
  }

  private onUnavailable(error: unknown): void {
    if (this.recovery) return;
    this.options.onFailure(asTroupeError(error).message);
    this.recovery = this.probe().finally(() => {
      this.recovery = undefined;
      if (!this.options.signal.aborted) this.options.onFailure(undefined);
    });
  }

  private async probe(): Promise<void> {
    const { runtime, clock, limits, signal } = this.options;
    const delayMs = exponential(limits.runtimeRetryInitialMs, limits.runtimeRetryMaxMs);
    await poll({ clock, delayMs, waitsFirst: true }, signal, async () => {
      try {
        await runtime.version();
        return true;
      } catch (error) {
        return runtimeErrorKind(error) !== 'unavailable';
      }
    });
  }
}
