// What a pod asks for of one resource, and the most it may use: summed over its containers as Kubernetes does
// it. Init containers run one after another beside the sidecars started before them, so the largest moment
// counts. Pure.

import { bytesOf, cpuMillis } from '../quantity.ts';
import type { Container } from './container.ts';
import type { PodSpec } from './pod-spec.ts';

/** `cpu`, `memory`, `ephemeral-storage`, or what only some machines have. */
export type Resource = string;
type Amounts = Readonly<Record<string, string>> | undefined;
type Parts = Pick<PodSpec, 'containers' | 'initContainers' | 'resources' | 'overhead'>;

/** Thousandths of a core for `cpu`, bytes or pieces for the others; 0 when it is not asked for. */
export function amountOf(amounts: Amounts, resource: Resource): number {
  const text = amounts?.[resource];
  if (text === undefined) return 0;
  return resource === 'cpu' ? cpuMillis(String(text)) : bytesOf(String(text));
}

/** A limit without a request is the request. */
export function requestOf({ resources }: Pick<Container, 'resources'>, resource: Resource): number {
  const asked = resources?.requests?.[resource] !== undefined;
  return amountOf(asked ? resources?.requests : resources?.limits, resource);
}

export function limitOf({ resources }: Pick<Container, 'resources'>, resource: Resource): number {
  return amountOf(resources?.limits, resource);
}

/** What the node has to keep free for the pod. */
export function podRequest(spec: Parts, resource: Resource): number {
  const { resources, overhead } = spec;
  const own = resources?.requests?.[resource] ?? resources?.limits?.[resource];
  const asked =
    own === undefined
      ? largestMoment(spec, (container) => requestOf(container, resource))
      : requestOf({ resources }, resource);
  return asked + amountOf(overhead, resource);
}

/** The most the pod may use; undefined when one of its containers is not bounded. */
export function podLimit(spec: Parts, resource: Resource): number | undefined {
  const { resources, overhead, containers = [], initContainers = [] } = spec;
  const added = amountOf(overhead, resource);
  if (resources?.limits?.[resource] !== undefined) return limitOf({ resources }, resource) + added;
  const all = [...containers, ...initContainers];
  if (all.some((container) => limitOf(container, resource) === 0)) return undefined;
  return largestMoment(spec, (container) => limitOf(container, resource)) + added;
}

export function isSidecar({ restartPolicy }: Pick<Container, 'restartPolicy'>): boolean {
  return restartPolicy === 'Always';
}

function largestMoment({ containers, initContainers }: Parts, of: (container: Container) => number): number {
  let sidecars = 0;
  let largest = 0;
  for (const container of initContainers ?? []) {
    if (isSidecar(container)) sidecars += of(container);
    largest = Math.max(largest, isSidecar(container) ? sidecars : sidecars + of(container));
  }
  const running = (containers ?? []).reduce((sum, container) => sum + of(container), sidecars);
  return Math.max(running, largest);
}
