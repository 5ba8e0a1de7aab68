// Ties a pod's volumes to its worker: what they hear of the pod, and what the pod's machine hears of them.
import type { Container } from '../../../../schemas/pod/container.ts';
import type { Mount } from '../../ports/runtime.ts';
import { PodVolumes } from '../volumes/pod-volumes.ts';
import { evict } from './eviction.ts';
import type { PodWorker } from './worker.ts';

export function volumesOf(worker: PodWorker): PodVolumes {
  return new PodVolumes({
    node: worker.node,
    pod: () => worker.pod,
    signal: () => worker.signal,
    note: (type, reason, message) => worker.note(type, reason, message),
    onChange: () => worker.send({ type: 'volumes.changed' }),
    onExceeded: (message) => evict(worker, message),
  });
}

/** What a run of a container gets mounted. */
export function mountsFor(worker: PodWorker, container: Container) {
  return (attempt: number, env: ReadonlyMap<string, string>): Promise<Mount[]> =>
    worker.volumes.mountsOf({
      container,
      attempt,
      env,
      ips: worker.state.context.sandbox?.ips ?? [],
    });
}
