// Lists a pod's containers and classifies them as init, sidecar, regular or ephemeral. Pure.

import type { Container, EphemeralContainer } from '../../../../schemas/pod/container.ts';
import { allContainersOf } from '../../../../schemas/pod/containers.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { isSidecar } from '../../../../schemas/pod/resource-amounts.ts';
import type { State } from '../../../machines/index.ts';
import type { ContainerContext, Observation } from '../container/run.ts';
import type { PodSettings } from './events.ts';

export function ephemeralOf({ spec }: Pod, name: string | undefined): EphemeralContainer | undefined {
  return spec?.ephemeralContainers?.find((container) => container.name === name);
}

/** The field path that Events use, such as `spec.containers{web}`. */
export function fieldPathOf(pod: Pod, name: string): string {
  if (ephemeralOf(pod, name)) return `spec.ephemeralContainers{${name}}`;
  return `spec.${isInit(pod, name) ? 'initContainers' : 'containers'}{${name}}`;
}

export function containerOf({ spec }: Pod, name: string): Container {
  return allContainersOf(spec).find((container) => container.name === name)!;
}

export function isInit({ spec }: Pod, name: string | undefined): boolean {
  return (spec?.initContainers ?? []).some((container) => container.name === name);
}

/** Derives the pod machine's settings from the pod spec. */
export function podSettings({ spec }: Pod): PodSettings {
  const { initContainers = [], containers, restartPolicy = 'Always', terminationGracePeriodSeconds } = spec!;
  return {
    init: initContainers.map(({ name }) => name),
    sidecars: initContainers.filter(isSidecar).map(({ name }) => name),
    main: containers.map(({ name }) => name),
    restartPolicy,
    graceSeconds: terminationGracePeriodSeconds ?? 30,
  };
}

/** The state of a container whose sandbox is being replaced. Its restart count is kept. */
export function notStartedYet(before: {
  restarts: number;
  last: Observation | undefined;
}): State<ContainerContext> {
  return { value: 'idle', context: { ...before, imageRef: '' } as ContainerContext };
}
