// An autoscaler's `behavior`: stabilization windows and rate limits, and the history that they need.
import type { AutoscalerSpec, ScalingRules } from '../../../schemas/autoscaler/spec.ts';

const SCALE_DOWN_WINDOW_SECONDS = 300;

type Behavior = AutoscalerSpec['behavior'];

/** The current recommendation has no `until`, so a steady recommendation causes no writes. */
export interface Recommendation {
  readonly replicas: number;
  readonly until?: number;
}

export interface ScaleChange {
  readonly at: number;
  readonly by: number;
}

function windowsOf(behavior: Behavior): { upMs: number; downMs: number } {
  return {
    upMs: (behavior?.scaleUp?.stabilizationWindowSeconds ?? 0) * 1_000,
    downMs: (behavior?.scaleDown?.stabilizationWindowSeconds ?? SCALE_DOWN_WINDOW_SECONDS) * 1_000,
  };
}

function within(history: readonly Recommendation[], windowMs: number, nowMs: number): Recommendation[] {
  return history.filter(({ until }) => until === undefined || until > nowMs - windowMs);
}

export function recommend(
  history: readonly Recommendation[],
  replicas: number,
  behavior: Behavior,
  nowMs: number,
): readonly Recommendation[] {
  if (history.at(-1)?.replicas === replicas) return history;
  const { upMs, downMs } = windowsOf(behavior);
  const others = history.filter((one) => one.replicas !== replicas).map((one) => ({ until: nowMs, ...one }));
  return [...within(others, Math.max(upMs, downMs), nowMs), { replicas }];
}

/** Scales only as far as all recommendations in the stabilization window agree. */
export function stabilize(
  history: readonly Recommendation[],
  current: number,
  behavior: Behavior,
  nowMs: number,
): number {
  const { upMs, downMs } = windowsOf(behavior);
  const recent = (windowMs: number) => within(history, windowMs, nowMs).map(({ replicas }) => replicas);
  return Math.min(Math.max(current, Math.min(...recent(upMs))), Math.max(...recent(downMs)));
}

/** Appends a change, and drops changes that are older than every policy's period. */
export function withChange(
  changes: readonly ScaleChange[],
  change: ScaleChange,
  behavior: Behavior,
): ScaleChange[] {
  const policies = [...(behavior?.scaleUp?.policies ?? []), ...(behavior?.scaleDown?.policies ?? [])];
  const longestMs = Math.max(0, ...policies.map(({ periodSeconds }) => periodSeconds * 1_000));
  return [...changes.filter(({ at }) => at > change.at - longestMs), change];
}

/** Returns the minimum and maximum replicas that the scaling policies allow now. */
export function rateLimits(
  changes: readonly ScaleChange[],
  current: number,
  behavior: Behavior,
  nowMs: number,
): { min: number; max: number } {
  if (!behavior) return { min: 0, max: Math.max(2 * current, 4) };
  const allowed = (sign: 1 | -1, { selectPolicy, policies = [] }: ScalingRules = {}) => {
    if (selectPolicy === 'Disabled') return 0;
    const steps = policies.map(({ type, value, periodSeconds }) => {
      const moved = changes.reduce(
        (sum, { at, by }) => (at > nowMs - periodSeconds * 1_000 ? sum + by : sum),
        0,
      );
      // A percentage of zero replicas would never allow the first one.
      const step = type === 'Pods' ? value : Math.max(1, Math.ceil(((current - moved) * value) / 100));
      return Math.max(0, step - sign * moved);
    });
    return selectPolicy === 'Min' ? Math.min(...steps) : Math.max(...steps);
  };
  return { min: current - allowed(-1, behavior.scaleDown), max: current + allowed(1, behavior.scaleUp) };
}
