// Default run times of simulated containers whose image has no description.
import { controllerOf } from '../../schemas/owner.ts';
import type { Pod } from '../../schemas/pod/kind.ts';

const INIT_CONTAINER_MS = 1_000;
const JOB_CONTAINER_MS = 5_000;

/** Helm waits for the pod of a hook, such as a test, to complete. */
export function isHookPod(pod: Pod | undefined): boolean {
  return pod?.metadata.annotations?.['helm.sh/hook'] !== undefined && pod.spec?.restartPolicy !== 'Always';
}

/** Undefined for a container that runs until it is stopped: all but init containers and those of Jobs and hooks. */
export function completionMs(pod: Pod | undefined, container: string): number | undefined {
  const init = pod?.spec?.initContainers?.find(({ name }) => name === container);
  if (init) return init.restartPolicy === 'Always' ? undefined : INIT_CONTAINER_MS;
  return isHookPod(pod) || (pod && controllerOf(pod)?.kind === 'Job') ? JOB_CONTAINER_MS : undefined;
}
