// Lists the containers of a pod spec.

import type { Container } from './container.ts';
import type { PodSpec } from './pod-spec.ts';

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
