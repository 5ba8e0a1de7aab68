// The order and deadlines for stopping a pod's containers: sidecars stop last, in reverse order. Pure.
import { LEAST_GRACE_SECONDS } from '../container/run.ts';
import type { PodContext } from './events.ts';

/**
 * The containers to stop now: first all but the sidecars, then one sidecar at a time in reverse order. After the
 * deadline, all remaining sidecars stop together.
 */
export function turnOf({ settings, live, endBy, at }: PodContext): readonly string[] {
  const others = live.filter((name) => !settings.sidecars.includes(name));
  if (others.length > 0 || at >= endBy) return others.length > 0 ? others : live;
  const last = settings.sidecars.findLast((name) => live.includes(name));
  return last === undefined ? [] : [last];
}

/** The containers that are stopped later. Their preStop hooks start immediately. */
export function waitingOf(context: PodContext): readonly string[] {
  const turn = turnOf(context);
  return context.live.filter((name) => !turn.includes(name));
}

/** The deadline for the containers to stop now. Sidecars get a minimum grace period unless the pod is force-deleted. */
export function turnBy({ settings, live, graceSeconds, endBy, at }: PodContext): number {
  const isForced = graceSeconds === 0;
  const isFirst = live.some((name) => !settings.sidecars.includes(name));
  return isForced || isFirst ? endBy : Math.max(endBy, at + LEAST_GRACE_SECONDS * 1_000);
}
