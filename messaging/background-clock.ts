// Selects the clock for periodic work that changes nothing while the cluster is idle: heartbeats, resyncs and checks.
// A simulation stops that clock to skip idle time (decision 72). Everywhere else it is the process's own clock.
import type { Clock } from './ports.ts';

/**
 * Background work runs at least this long after every change. Work that may need longer to react to a change must use
 * the normal clock until it has reacted.
 */
export const BACKGROUND_SETTLE_MS = 60_000;
export const BACKGROUND_RESUME_MS = 20_000;

/** Compare its monotonic times only with each other. */
export function backgroundOf(clock: Clock): Clock {
  return clock.background ?? clock;
}

export interface SkipPolicy {
  /** Background work resumes this long before the next timer, so that sweeps and checks catch up. Default: 20 s. */
  readonly resumeMs?: number;
  /** A skip is a multiple of this, so that work whose period divides it keeps its phase. Default: any length. */
  readonly cycleMs?: number;
  readonly maxMs?: number;
}

/** How much of the `freeMs` until the next normal timer an idle process can skip, if there is such a timer. */
export function skippableMs(
  freeMs: number,
  { resumeMs = BACKGROUND_RESUME_MS, cycleMs, maxMs = freeMs }: SkipPolicy,
): number {
  if (freeMs <= resumeMs || !Number.isFinite(freeMs)) return 0;
  const limitMs = Math.min(freeMs - resumeMs, maxMs);
  return cycleMs ? limitMs - (limitMs % cycleMs) : limitMs;
}
