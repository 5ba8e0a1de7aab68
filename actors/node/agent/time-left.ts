// The remaining part of a duration that began at `since`. Clamped between zero and the full duration, in case the clock
// was set back or `since` comes from another clock. Pure.

export function leftOf(wholeMs: number, since: number, now: number): number {
  return Math.min(Math.max(since + wholeMs - now, 0), wholeMs);
}
