// Pods that Troupe does not schedule: those with scheduling gates, and those of another scheduler. Pure.
import type { KubeObject } from '../../schemas/object.ts';
import type { PodSpec } from '../../schemas/pod/pod-spec.ts';

export const GATED = 'Scheduling is blocked due to non-empty scheduling gates';

/** Why the pod is held, or undefined if it is not. */
export function heldBecause({ spec }: KubeObject): string | undefined {
  const { nodeName, schedulingGates, schedulerName = 'default-scheduler' } = (spec ?? {}) as Partial<PodSpec>;
  if (nodeName) return undefined;
  if (schedulingGates?.length) return GATED;
  return schedulerName === 'default-scheduler'
    ? undefined
    : `Waiting for the scheduler "${schedulerName}" to bind the pod`;
}

export function awaitsOtherScheduler(pod: KubeObject): boolean {
  return (heldBecause(pod) ?? GATED) !== GATED;
}
