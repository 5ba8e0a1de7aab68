// Names the containers that have restarted. Between its restarts, a pod without a probe is Ready and hides the cause.
import type { Pod } from '../../../schemas/pod/kind.ts';
import { labelOf } from '../../engine/objects.ts';

const MAX_NAMED = 3;

export function describeCrashes(pods: readonly Pod[]): string[] {
  const crashes = pods.flatMap((pod) => {
    const { initContainerStatuses = [], containerStatuses = [] } = pod.status ?? {};
    return [...initContainerStatuses, ...containerStatuses].flatMap(({ name, lastState }) => {
      const exit = lastState?.terminated;
      return exit ? `Container ${name} of ${labelOf(pod)} has exited with code ${exit.exitCode}` : [];
    });
  });
  return crashes.slice(0, MAX_NAMED);
}
