// Connects a pod's volumes to its worker: gives them the pod, and forwards their events to the pod machine.
import type { Mount } from '../../ports/runtime.ts';
import { PodVolumes } from '../volumes/pod-volumes.ts';
import { containerOf } from './containers.ts';
import { evict } from './eviction.ts';
import type { PodScope } from './scope.ts';

export function createPodVolumes(worker: PodScope): PodVolumes {
  return new PodVolumes({
    node: worker.node,
    pod: () => worker.pod,
    sandbox: () => (worker.isFinished ? undefined : worker.state.context.sandbox),
    lastKnown: worker.lastKnown,
    signal: () => worker.signal,
    recordEvent: (type, reason, message) => worker.recordEvent(type, reason, message),
    restartContainers: () => restartContainers(worker),
    onChange: () => worker.send({ type: 'volumes.changed' }),
    onExceeded: (message) => evict(worker, message),
  });
}

/** An ephemeral container is never restarted. */
function restartContainers({ node, pod, containers }: PodScope): void {
  for (const unit of containers)
    if (!pod.spec!.ephemeralContainers?.some(({ name }) => name === unit.name))
      unit.send({ type: 'container.outdated', at: node.clock.now() });
}

/** Returns a function that resolves the volume mounts for a run of the container. */
export function mountsFor(worker: PodScope, pod: PodScope['pod'], name: string) {
  return (attempt: number, env: ReadonlyMap<string, string>): Promise<Mount[]> =>
    worker.volumes.mountsOf({
      container: containerOf(pod, name),
      attempt,
      env,
      ips: worker.state.context.sandbox?.ips ?? [],
    });
}
