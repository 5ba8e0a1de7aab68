// Connects a pod's volumes to its worker: gives them the pod, and forwards their events to the pod machine.
import { PodVolumes } from '../volumes/pod-volumes.ts';
import { evict } from './eviction.ts';
import type { PodScope } from './scope.ts';

export function createPodVolumes(worker: PodScope): PodVolumes {
  return new PodVolumes({
    node: worker.node,
    pod: () => worker.pod,
    signal: () => worker.signal,
    recordEvent: (type, reason, message) => worker.recordEvent(type, reason, message),
    onChange: () => worker.send({ type: 'volumes.changed' }),
    onExceeded: (message) => evict(worker, message),
  });
}
