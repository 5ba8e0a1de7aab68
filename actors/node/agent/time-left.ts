// The remaining part of a duration that began at `since`. Clamped between zero and the full duration, in case the clock
// was set back or `since` comes from another clock. Pure.

export function timeLeftMs(durationMs: number, since: number, now: number): number {
  return Math.min(Math.max(since + durationMs - now, 0), durationMs);
}
