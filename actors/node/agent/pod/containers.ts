// Which containers a pod has, and what each is in it. Pure.

import type { Container, EphemeralContainer } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { PodSpec } from '../../../../schemas/pod/pod-spec.ts';
import type { State } from '../../../kernel/activation/step.ts';
import { isSidecar } from '../../../pod/amounts.ts';
import type { ContainerContext, Observation } from '../container/run.ts';
import type { PodSettings } from './events.ts';

/** Init and regular containers, in the order in which they start. */
export function containersOf(spec: Partial<PodSpec> | undefined): readonly Container[] {
  return [...(spec?.initContainers ?? []), ...(spec?.containers ?? [])];
}

/** Including ephemeral containers, which count for neither resources nor the pod's phase. */
export function allContainersOf(spec: Partial<PodSpec> | undefined): readonly Container[] {
  return spec?.ephemeralContainers
    ? [...containersOf(spec), ...spec.ephemeralContainers]
    : containersOf(spec);
}

export function ephemeralOf({ spec }: Pod, name: string | undefined): EphemeralContainer | undefined {
  return spec?.ephemeralContainers?.find((container) => container.name === name);
}

/** As in an Event: `spec.containers{web}`. */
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

/** What a pod's machine goes by. */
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

/** A container whose sandbox is being replaced: its count is kept. */
export function notStartedYet(before: {
  restarts: number;
  last: Observation | undefined;
}): State<ContainerContext> {
  return { value: 'idle', context: { ...before, imageRef: '' } as ContainerContext };
}
