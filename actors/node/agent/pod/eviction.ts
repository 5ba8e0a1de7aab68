// Fails a pod that takes more of the machine than it may, as kubelet evicts: the pod ends with a short grace, and users
// see why.
import type { PodWorker } from './worker.ts';

/** As in Kubernetes: what takes too much is not asked kindly. */
export const EVICTION_GRACE_SECONDS = 1;
const EVICTED = 'Evicted';

export function isEvicted({ state }: PodWorker): boolean {
  return state.context.failure?.reason === EVICTED;
}

/** Nothing is to be started any more, or all has ended. */
export function isEnding({ state: { value, context } }: PodWorker): boolean {
  return value === 'ended' || context.failure !== undefined || context.graceSeconds !== undefined;
}

/** `isDisruption`: it has to go for the sake of others. One that is ending already is let go on with it. */
export function evict(worker: PodWorker, message: string, isDisruption = false): void {
  if (isEnding(worker)) return;
  worker.note('Warning', EVICTED, message);
  const failure = { reason: EVICTED, message, ...(isDisruption && { isDisruption }) };
  const at = worker.node.clock.now();
  worker.send({ type: 'pod.expired', failure, graceSeconds: EVICTION_GRACE_SECONDS, at });
}
