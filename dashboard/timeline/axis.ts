// The ticks and labels of a time axis.
const TICK_SECONDS = [
  0.1, 0.5, 1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1_800, 3_600, 10_800, 21_600, 86_400,
];
const MAX_TICKS = 10;

export function ticksUntil(endMs: number): number[] {
  const stepMs = 1_000 * (TICK_SECONDS.find((seconds) => endMs <= seconds * 1_000 * MAX_TICKS) ?? 86_400);
  return Array.from({ length: Math.floor(endMs / stepMs) + 1 }, (_, index) => index * stepMs);
}

/** `1h2m3.4s`, without the parts that are zero. */
export function timeLabel(ms: number): string {
  const tenths = Math.round(ms / 100);
  const parts = { h: Math.floor(tenths / 36_000), m: Math.floor(tenths / 600) % 60, s: (tenths % 600) / 10 };
  return (
    Object.entries(parts)
      .map(([unit, count]) => (count > 0 ? `${count}${unit}` : ''))
      .join('') || '0s'
  );
}
