// Pods that Troupe does not schedule: those with scheduling gates, and those of another scheduler. Pure.

import type { Pod } from '../../schemas/pod/kind.ts';

export const GATED_MESSAGE = 'Scheduling is blocked due to non-empty scheduling gates';

/** Why the pod is held, or undefined if it is not. */
export function schedulingHoldReason({ spec }: Pod): string | undefined {
  const { nodeName, schedulingGates, schedulerName = 'default-scheduler' } = spec ?? {};
  if (nodeName) return undefined;
  if (schedulingGates?.length) return GATED_MESSAGE;
  return schedulerName === 'default-scheduler'
    ? undefined
    : `Waiting for the scheduler "${schedulerName}" to bind the pod`;
}

export function awaitsOtherScheduler(pod: Pod): boolean {
  return (schedulingHoldReason(pod) ?? GATED_MESSAGE) !== GATED_MESSAGE;
}
