// Pure checks of the order in which a pod's containers start and stop, based on the runtime's container statuses.
import type { ContainerStatus } from '../../../actors/node/ports/runtime.ts';
import type { Container } from '../../../schemas/pod/container.ts';
import type { PodSpec } from '../../../schemas/pod/pod-spec.ts';

const isSidecar = ({ restartPolicy }: Container) => restartPolicy === 'Always';

/** Describes why this container must not start now. `runs` lists all instances in its sandbox, including this one. */
export function startOrderViolation(
  spec: PodSpec,
  name: string,
  runs: readonly ContainerStatus[],
): string | undefined {
  const inits = spec.initContainers ?? [];
  const own = inits.findIndex((container) => container.name === name);
  const earlier = own < 0 ? inits : inits.slice(0, own);
  for (const container of earlier) {
    const newest = newestOf(runs, container.name);
    if (!newest || newest.state === 'created') return `${name} started before ${container.name}`;
    if (isSidecar(container)) continue;
    if (newest.state !== 'exited') return `${name} started while ${container.name} was at work`;
    if (newest.exitCode !== 0) return `${name} started although ${container.name} had failed`;
  }
  const isOnce = own >= 0 && !isSidecar(inits[own]!);
  const hasSucceeded = runs.some((run) => run.name === name && run.state === 'exited' && run.exitCode === 0);
  return isOnce && hasSucceeded ? `${name} started again although it had ended well` : undefined;
}

/** Describes why this container must not be stopped now. */
export function stopOrderViolation(
  spec: PodSpec,
  name: string,
  runs: readonly ContainerStatus[],
): string | undefined {
  const inits = spec.initContainers ?? [];
  const own = inits.find((container) => container.name === name);
  if (!own || !isSidecar(own)) return undefined;
  const others = runs.filter((run) => run.state === 'running' && !inits.some((one) => one.name === run.name));
  return others[0] && `${name} was told to stop while ${others[0].name} was running`;
}

function newestOf(runs: readonly ContainerStatus[], name: string): ContainerStatus | undefined {
  return runs
    .filter((run) => run.name === name)
    .sort((a, b) => a.attempt - b.attempt)
    .at(-1);
}
