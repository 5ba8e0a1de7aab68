// The order and deadlines for stopping a pod's containers: sidecars stop last, in reverse order. Pure.
import { MIN_GRACE_SECONDS } from '../container/run.ts';
import type { PodContext } from './events.ts';

/**
 * The containers to stop now: first all but the sidecars, then one sidecar at a time in reverse order. After the
 * deadline, all remaining sidecars stop together.
 */
export function containersToStopNow({ settings, live, graceEndsAt, at }: PodContext): readonly string[] {
  const others = live.filter((name) => !settings.sidecars.includes(name));
  if (others.length > 0 || at >= graceEndsAt) return others.length > 0 ? others : live;
  const last = settings.sidecars.findLast((name) => live.includes(name));
  return last === undefined ? [] : [last];
}

/** The containers that are stopped later. Their preStop hooks start immediately. */
export function containersToStopLater(context: PodContext): readonly string[] {
  const current = containersToStopNow(context);
  return context.live.filter((name) => !current.includes(name));
}

/** The deadline for the containers to stop now. Sidecars get a minimum grace period unless the pod is force-deleted. */
export function stopDeadlineOf({ settings, live, graceSeconds, graceEndsAt, at }: PodContext): number {
  const isForced = graceSeconds === 0;
  const isFirst = live.some((name) => !settings.sidecars.includes(name));
  return isForced || isFirst ? graceEndsAt : Math.max(graceEndsAt, at + MIN_GRACE_SECONDS * 1_000);
}
