// The backoff that all workloads use when the API refuses to create their pods, ReplicaSets or Jobs.
import { backOff } from '../../schemas/back-off.ts';
import type { ObserveScope } from '../resources/index.ts';

const FIRST_RETRY_MS = 1_000;
const MAX_RETRY_MS = 300_000;
/** Limit on outstanding creations, and on outstanding deletions. A spec change never waits behind more than this. */
export const POD_REQUEST_LIMITS = { outstanding: 500 };

/** Number of consecutive refusals, and the time of the last one in epoch milliseconds. */
export interface CreateBackoff {
  readonly times: number;
  readonly at: number;
}

export function recordRefusal(before: CreateBackoff | undefined, at: number): CreateBackoff {
  return { times: (before?.times ?? 0) + 1, at };
}

export function retryDelayMs(times: number): number {
  return backOff(times - 1, FIRST_RETRY_MS, MAX_RETRY_MS);
}

export function retryAt({ times, at }: CreateBackoff): number {
  return at + retryDelayMs(times);
}

/**
 * Returns how many more pods may be requested. After a refusal, a single creation must succeed before the rest are
 * tried.
 */
export function remainingCreations(outstanding: number, wasRefused: boolean): number {
  return Math.max(0, (wasRefused ? 1 : POD_REQUEST_LIMITS.outstanding) - outstanding);
}

/** Schedules the reconcile that retries a refused creation. */
export function requeueAfter(
  refusal: CreateBackoff | undefined,
  { nowMs, requeueIn }: Pick<ObserveScope, 'nowMs' | 'requeueIn'>,
): void {
  if (refusal && retryAt(refusal) > nowMs) requeueIn(retryAt(refusal) - nowMs);
}
