// Pods that Troupe does not schedule: those with scheduling gates, and those of another scheduler. Pure.

import type { Pod } from '../../schemas/pod/kind.ts';

export const GATED = 'Scheduling is blocked due to non-empty scheduling gates';

/** Why the pod is held, or undefined if it is not. */
export function heldBecause({ spec }: Pod): string | undefined {
  const { nodeName, schedulingGates, schedulerName = 'default-scheduler' } = spec ?? {};
  if (nodeName) return undefined;
  if (schedulingGates?.length) return GATED;
  return schedulerName === 'default-scheduler'
    ? undefined
    : `Waiting for the scheduler "${schedulerName}" to bind the pod`;
}

export function awaitsOtherScheduler(pod: Pod): boolean {
  return (heldBecause(pod) ?? GATED) !== GATED;
}
