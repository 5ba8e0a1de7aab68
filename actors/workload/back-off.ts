// How every workload slows down when the API refuses to create its pods, ReplicaSets or Jobs.
import { backOff } from '../../schemas/back-off.ts';
import type { ObserveScope } from '../kernel/dispatch/observation.ts';

const FIRST_RETRY_MS = 1_000;
const MAX_RETRY_MS = 300_000;
/** Creations, and deletions, that may be outstanding. A change of the spec never waits behind more than these. */
export const AT_ONCE = 500;

/** Refusals in a row, and the time of the last one in epoch milliseconds. */
export interface Refusal {
  readonly times: number;
  readonly at: number;
}

export function refusedAgain(before: Refusal | undefined, at: number): Refusal {
  return { times: (before?.times ?? 0) + 1, at };
}

export function retryDelayMs(times: number): number {
  return backOff(times - 1, FIRST_RETRY_MS, MAX_RETRY_MS);
}

export function retryAt({ times, at }: Refusal): number {
  return at + retryDelayMs(times);
}

/** How many more pods may be requested. After a refusal, a single pod has to be created before the rest are tried. */
export function creatable(outstanding: number, wasRefused: boolean): number {
  return Math.max(0, (wasRefused ? 1 : AT_ONCE) - outstanding);
}

/** Schedules the reconcile that retries a refused creation. */
export function requeueAfter(
  refusal: Refusal | undefined,
  { nowMs, requeueIn }: Pick<ObserveScope, 'nowMs' | 'requeueIn'>,
): void {
  if (refusal && retryAt(refusal) > nowMs) requeueIn(retryAt(refusal) - nowMs);
}
