// Computes a pod's effective request and limit for one resource, as Kubernetes does. Init containers run one at a time,
// alongside the sidecars started before them, so the peak counts. Pure.

import { bytesOf, cpuMillis } from '../quantity.ts';
import type { Container } from './container.ts';
import type { PodSpec } from './pod-spec.ts';

/** `cpu`, `memory`, `ephemeral-storage`, or an extended resource. */
export type Resource = string;
type Amounts = Readonly<Record<string, string>> | undefined;
type ResourceSpec = Pick<PodSpec, 'containers' | 'initContainers' | 'resources' | 'overhead'>;

/** Returns millicores for `cpu`, and bytes or units for other resources. Returns 0 if the resource is not listed. */
export function amountOf(amounts: Amounts, resource: Resource): number {
  const text = amounts?.[resource];
  if (text === undefined) return 0;
  return resource === 'cpu' ? cpuMillis(String(text)) : bytesOf(String(text));
}

/** The request defaults to the limit. */
export function requestOf({ resources }: Pick<Container, 'resources'>, resource: Resource): number {
  const requested = resources?.requests?.[resource] !== undefined;
  return amountOf(requested ? resources?.requests : resources?.limits, resource);
}

export function limitOf({ resources }: Pick<Container, 'resources'>, resource: Resource): number {
  return amountOf(resources?.limits, resource);
}

/** The amount that the node must reserve for the pod. */
export function podRequest(spec: ResourceSpec, resource: Resource): number {
  const { resources, overhead } = spec;
  const podLevel = resources?.requests?.[resource] ?? resources?.limits?.[resource];
  const requested =
    podLevel === undefined ? peakAmount(spec, resource, requestOf) : requestOf({ resources }, resource);
  return requested + amountOf(overhead, resource);
}

/** The pod's effective limit. Undefined when one of its containers has no limit. */
export function podLimit(spec: ResourceSpec, resource: Resource): number | undefined {
  const { resources, overhead, containers = [], initContainers = [] } = spec;
  const added = amountOf(overhead, resource);
  if (resources?.limits?.[resource] !== undefined) return limitOf({ resources }, resource) + added;
  const all = [...containers, ...initContainers];
  if (all.some((container) => limitOf(container, resource) === 0)) return undefined;
  return peakAmount(spec, resource, limitOf) + added;
}

export function isSidecar({ restartPolicy }: Pick<Container, 'restartPolicy'>): boolean {
  return restartPolicy === 'Always';
}

function peakAmount(
  { containers, initContainers }: ResourceSpec,
  resource: Resource,
  amountFor: (container: Container, resource: Resource) => number,
): number {
  let sidecars = 0;
  let largest = 0;
  for (const container of initContainers ?? []) {
    const amount = amountFor(container, resource);
    largest = Math.max(largest, sidecars + amount);
    if (isSidecar(container)) sidecars += amount;
  }
  let running = sidecars;
  for (const container of containers ?? []) running += amountFor(container, resource);
  return Math.max(running, largest);
}
