// Evicts a pod that uses too much of a resource, as kubelet does: the pod fails with a short grace period, and its
// status shows the reason.
import type { PodScope } from './scope.ts';

/** As in Kubernetes, an evicted pod does not get its normal grace period. */
export const EVICTION_GRACE_SECONDS = 1;
const EVICTED = 'Evicted';

export function isEvicted({ state }: PodScope): boolean {
  return state.context.failure?.reason === EVICTED;
}

/** Whether the pod is terminating or has terminated. */
export function isPodTerminating({ state: { value, context } }: PodScope): boolean {
  return value === 'ended' || context.failure !== undefined || context.graceSeconds !== undefined;
}

/** `isDisruption` marks an eviction under node pressure. Does nothing if the pod is already terminating. */
export function evict(worker: PodScope, message: string, isDisruption = false): void {
  if (isPodTerminating(worker)) return;
  worker.recordEvent('Warning', EVICTED, message);
  const failure = { reason: EVICTED, message, ...(isDisruption && { isDisruption }) };
  const at = worker.node.clock.now();
  worker.send({ type: 'pod.expired', failure, graceSeconds: EVICTION_GRACE_SECONDS, at });
}
