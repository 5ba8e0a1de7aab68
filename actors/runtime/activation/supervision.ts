// The supervision policy for an actor whose step throws. Its state is kept and the message is retried with backoff.
// After `intensity` failures within `periodMs` the actor is quarantined, which does not affect other actors. A failed
// effect is not a failure of the actor and is not supervised.

import { backOff } from '../../../schemas/back-off.ts';
import type { ActorLimits } from '../limits.ts';

export type SupervisionVerdict =
  | { readonly type: 'retry'; readonly delayMs: number }
  | { readonly type: 'quarantine' };

const FIRST_RETRY_MS = 10;
const MAX_RETRY_MS = 1_000;

export class Supervision {
  private readonly limits: Pick<ActorLimits, 'intensity' | 'periodMs'>;
  private failures: number[] = [];

  constructor(limits: Pick<ActorLimits, 'intensity' | 'periodMs'>) {
    this.limits = limits;
  }

  /** Records a failure at `nowMs` (monotonic), and chooses between retry and quarantine. */
  recordFailure(nowMs: number): SupervisionVerdict {
    this.failures = this.failures.filter((at) => nowMs - at < this.limits.periodMs);
    this.failures.push(nowMs);
    if (this.failures.length > this.limits.intensity) return { type: 'quarantine' };
    return { type: 'retry', delayMs: backOff(this.failures.length - 1, FIRST_RETRY_MS, MAX_RETRY_MS) };
  }

  recentFailures(nowMs: number): number {
    return this.failures.filter((at) => nowMs - at < this.limits.periodMs).length;
  }

  reset(): void {
    this.failures = [];
  }
}
