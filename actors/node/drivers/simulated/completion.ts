// Default run times of simulated containers whose image has no description.
import { controllerOf } from '../../../../schemas/owner.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';

const INIT_CONTAINER_MS = 1_000;
const JOB_CONTAINER_MS = 5_000;

/** Undefined for a container that runs until it is stopped: all but init containers and those of Jobs. */
export function completionMs(pod: Pod | undefined, container: string): number | undefined {
  const init = pod?.spec?.initContainers?.find(({ name }) => name === container);
  if (init) return init.restartPolicy === 'Always' ? undefined : INIT_CONTAINER_MS;
  return pod && controllerOf(pod)?.kind === 'Job' ? JOB_CONTAINER_MS : undefined;
}
