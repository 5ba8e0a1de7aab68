// Retries and polling. A policy gives the delays and the limits, and all waiting uses the Clock port.
//
// A loop that does not fit, such as one in a generator, states why in a comment that starts with "Not retry():".
// specs/unit/tidy.spec.ts checks this.
import { backOff } from '../schemas/back-off.ts';
import { type ErrorCode, hasCode } from '../schemas/errors.ts';
import type { Clock } from './ports.ts';

/** The delay in milliseconds after an attempt. The first attempt is number 0. */
export type Delay = number | ((attempt: number) => number);

/** Without a clock, the next attempt starts at once, so the number of attempts must be limited. */
export type Schedule =
  | {
      readonly clock: Pick<Clock, 'monotonic' | 'sleep'>;
      readonly delayMs: Delay;
      /** Default: no limit. */
      readonly maxAttempts?: number;
      /** An attempt that ends this long after the call, or later, is the last one. Default: no limit. */
      readonly withinMs?: number;
    }
  | { readonly clock?: undefined; readonly maxAttempts: number };

export interface FailedAttempt {
  /** The first attempt is number 0. */
  readonly attempt: number;
  /** The delay before the next attempt. */
  readonly delayMs: number;
}

export type RetryPolicy = Schedule & {
  /** Default: every error is retried. */
  readonly retryIf?: (error: unknown, failed: FailedAttempt) => boolean;
  /** Called before each delay. */
  readonly onRetry?: (error: unknown, failed: FailedAttempt) => void;
};

export type PollPolicy = Extract<Schedule, { delayMs: Delay }> & {
  /** Each delay comes before its attempt, for a caller that has just tried once itself. */
  readonly waitsFirst?: boolean;
};

export interface RestartPolicy {
  readonly clock: Pick<Clock, 'monotonic' | 'sleep'>;
  /** Attempts are counted from the last progress. */
  readonly delayMs: Delay;
  /** Reports an error of the work, unless the signal is aborted. If it throws, the loop rejects. */
  readonly onError: (error: unknown) => void;
}

/** Starts at `firstMs`, and doubles up to `maxMs`. */
export function exponential(firstMs: number, maxMs: number): (attempt: number) => number {
  return (attempt) => backOff(attempt, firstMs, maxMs);
}

/** Starts at `stepMs`, and grows by the same step. */
export function linear(stepMs: number): (attempt: number) => number {
  return (attempt) => stepMs * (attempt + 1);
}

/** A `retryIf` for errors with one of these codes. */
export function onCodes(...codes: ErrorCode[]): (error: unknown) => boolean {
  return (error) => hasCode(error, ...codes);
}

/**
 * Calls `work` until it succeeds, and at least once. Rejects with its last error when the policy allows no further
 * attempt or `signal` is aborted.
 */
export async function retry<T>(
  policy: RetryPolicy,
  signal: AbortSignal | undefined,
  work: (attempt: number) => T | Promise<T>,
): Promise<T> {
  const isLast = limitOf(policy);
  for (let attempt = 0; ; attempt += 1) {
    try {
      return await work(attempt);
    } catch (error) {
      const failed = { attempt, delayMs: delayOf(policy, attempt) };
      if (policy.retryIf?.(error, failed) === false || isLast(attempt) || signal?.aborted) throw error;
      policy.onRetry?.(error, failed);
      if (policy.clock) await policy.clock.sleep(failed.delayMs, signal);
      if (signal?.aborted) throw error;
    }
  }
}

/**
 * Like `retry`, for background work: an abort resolves to undefined, even before the first attempt. It still rejects
 * with an error that the policy does not retry.
 */
export async function retryUntilAborted<T>(
  policy: RetryPolicy,
  signal: AbortSignal,
  work: (attempt: number) => T | Promise<T>,
): Promise<T | undefined> {
  const isLast = limitOf(policy);
  for (let attempt = 0; !signal.aborted; attempt += 1) {
    try {
      return await work(attempt);
    } catch (error) {
      const failed = { attempt, delayMs: delayOf(policy, attempt) };
      if (policy.retryIf?.(error, failed) === false || isLast(attempt)) throw error;
      if (signal.aborted) break;
      policy.onRetry?.(error, failed);
      if (policy.clock) await policy.clock.sleep(failed.delayMs, signal);
    }
  }
  return undefined;
}

/**
 * Keeps long work running, such as a watch or a loop over a queue, until it returns `'done'` or `signal` is aborted.
 * If it fails or ends otherwise, it starts again after a delay. It calls `progressed` to reset the back-off.
 */
export async function keepRunning(
  policy: RestartPolicy,
  signal: AbortSignal,
  work: (progressed: () => void) => Promise<'done' | undefined> | Promise<void>,
): Promise<void> {
  let attempt = 0;
  const progressed = () => {
    attempt = 0;
  };
  while (!signal.aborted) {
    try {
      if ((await work(progressed)) === 'done') return;
    } catch (error) {
      if (!signal.aborted) policy.onError(error);
    }
    if (!signal.aborted) await policy.clock.sleep(delayOf(policy, attempt++), signal);
  }
}

/**
 * Calls `check` until its result is truthy, and resolves to that result. Resolves to false when the policy allows no
 * further attempt or `signal` is aborted. An error of `check` is not retried.
 */
export async function poll<T>(
  policy: PollPolicy,
  signal: AbortSignal | undefined,
  check: (attempt: number) => T | false | undefined | Promise<T | false | undefined>,
): Promise<T | false> {
  const { clock, waitsFirst } = policy;
  const isLast = limitOf(policy);
  if (waitsFirst) await clock.sleep(delayOf(policy, 0), signal);
  for (let attempt = 0; !signal?.aborted; attempt += 1) {
    const result = await check(attempt);
    if (result) return result;
    if (isLast(attempt)) break;
    await clock.sleep(delayOf(policy, waitsFirst ? attempt + 1 : attempt), signal);
  }
  return false;
}

/**
 * Runs a compare-and-set. `update` reads a value and writes it with the revision that it read, and runs again at once
 * after an error with one of the `conflicts` codes. Rejects with that error if every attempt conflicts.
 */
export function updateWithRetry<T>(
  { maxAttempts, conflicts }: { readonly maxAttempts: number; readonly conflicts: readonly ErrorCode[] },
  update: (attempt: number) => Promise<T>,
): Promise<T> {
  return retry({ maxAttempts, retryIf: onCodes(...conflicts) }, undefined, update);
}

/** Starts the time limit, and returns a test of whether the attempt that has just ended was the last one. */
function limitOf(schedule: Schedule): (attempt: number) => boolean {
  const { maxAttempts = Number.POSITIVE_INFINITY } = schedule;
  if (!schedule.clock || schedule.withinMs === undefined) return (attempt) => attempt + 1 >= maxAttempts;
  const { clock, withinMs } = schedule;
  const endsAt = clock.monotonic() + withinMs;
  return (attempt) => attempt + 1 >= maxAttempts || clock.monotonic() >= endsAt;
}

function delayOf(schedule: Schedule, attempt: number): number {
  if (!schedule.clock) return 0;
  return typeof schedule.delayMs === 'number' ? schedule.delayMs : schedule.delayMs(attempt);
}
