// The ticks and labels of a time axis.
const TICK_SECONDS = [
  0.1, 0.5, 1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1_800, 3_600, 10_800, 21_600, 86_400,
];
const MAX_TICKS = 10;

import { shortDuration } from '../../schemas/time.ts';

export function ticksUntil(endMs: number): number[] {
  const stepMs = 1_000 * (TICK_SECONDS.find((seconds) => endMs <= seconds * 1_000 * MAX_TICKS) ?? 86_400);
  return Array.from({ length: Math.floor(endMs / stepMs) + 1 }, (_, index) => index * stepMs);
}

/** In tenths of a second, such as `1h2m3.4s`. */
export const timeLabel = (ms: number): string => shortDuration(Math.max(0, Math.round(ms / 100)) * 100);
