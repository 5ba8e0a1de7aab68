// A deadline is a wall-clock time of the host that set it, and the record has that host's time of the commit. If that
// time is ahead of the local clock, each deadline keeps the delay that it had at the commit. So a clock that was ahead,
// or that has since been set back, does not postpone deadlines.

import type { ActorState } from '../store/record/record.ts';

type StoredDeadlines = Pick<ActorState, 'deadlines' | 'storedAt'>;

/** The tolerated skew. Synchronised clocks differ by less. */
const MAX_CLOCK_SKEW_MS = 2_000;

/** True if `storedAt` is ahead of `nowMs` by more than the tolerated skew. */
export function isClockAhead(storedAt: number | undefined, nowMs: number): boolean {
  return (storedAt ?? 0) - nowMs > MAX_CLOCK_SKEW_MS;
}

/** The deadlines of a record, converted to the local clock. */
export function localDeadlines(
  { deadlines, storedAt }: StoredDeadlines,
  nowMs: number,
): Readonly<Record<string, number>> {
  if (!isClockAhead(storedAt, nowMs)) return deadlines;
  const shifted = Object.entries(deadlines).map(([id, at]) => [id, at - storedAt! + nowMs]);
  return Object.fromEntries(shifted);
}
