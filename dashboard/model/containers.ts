// The states of a pod's containers.
import { type ContainerStatus, lastingExit } from '../../schemas/diagnosis/exit.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { ContainerRow, Item } from './protocol.ts';

export function containerRows(pod: Pod, nowMs?: number): ContainerRow[] {
  const { spec, status } = pod;
  const lists = [
    [undefined, spec?.containers, status?.containerStatuses],
    ['init', spec?.initContainers, status?.initContainerStatuses],
    ['ephemeral', spec?.ephemeralContainers, status?.ephemeralContainerStatuses],
  ] as const;
  return lists.flatMap(([role, containers = [], statuses = []]) =>
    containers.map(({ name, image, resources }) => {
      const own = statuses.find((one) => one.name === name);
      const ended = own?.state?.terminated ?? own?.lastState?.terminated;
      const exit = ended && `${ended.exitCode}${ended.reason ? ` (${ended.reason})` : ''}`;
      const restarts = own?.restartCount ?? 0;
      const verdict = stateOf(pod, own, role === undefined, nowMs);
      return { name, image, role, restarts, exit, limits: resources?.limits, ...verdict };
    }),
  );
}

function stateOf(
  pod: Pod,
  own: ContainerStatus | undefined,
  needsReadiness: boolean,
  nowMs: number | undefined,
): Pick<Item, 'health' | 'status'> {
  const { waiting, running, terminated } = own?.state ?? {};
  if (terminated)
    return { health: terminated.exitCode === 0 ? 'idle' : 'bad', status: terminated.reason ?? 'Terminated' };
  if (!running) {
    const status = waiting?.reason ?? 'Waiting';
    return { health: /BackOff|Err|Invalid/.test(status) ? 'bad' : 'warn', status };
  }
  if (needsReadiness && !own?.ready) return { health: 'warn', status: 'NotReady' };
  const lasting = own && lastingExit(pod, own, nowMs);
  return lasting ? { health: 'warn', status: 'Restarted' } : { health: 'good', status: 'Running' };
}
