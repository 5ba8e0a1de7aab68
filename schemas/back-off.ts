// Capped exponential back-off.

/** The delay before a retry: `firstMs` for attempt 0, doubled for each further attempt, and at most `maxMs`. */
export function backOff(attempt: number, firstMs: number, maxMs: number): number {
  return Math.min(firstMs * 2 ** Math.min(attempt, 30), maxMs);
}
