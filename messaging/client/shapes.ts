// What the client makes of the objects, texts and filters that users hand to it. Pure.
import { parseManifests } from '../../schemas/manifest.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { orThrow } from '../../schemas/or-throw.ts';

/** The containers logs can come from, and the one meant when none is named. */
export function containerNamesOf(pod: KubeObject): {
  readonly all: string[];
  readonly default: string | undefined;
} {
  const spec = (pod.spec ?? {}) as Record<string, { name: string }[] | undefined>;
  const own = (spec.containers ?? []).map(({ name }) => name);
  const all = [
    ...own,
    ...[...(spec.initContainers ?? []), ...(spec.ephemeralContainers ?? [])].map(({ name }) => `${name}`),
  ];
  const marked = pod.metadata.annotations?.['kubectl.kubernetes.io/default-container'];
  return { all, default: marked && all.includes(marked) ? marked : own[0] };
}

export function objectsOf(
  desired: string | object,
  onWarning?: (warning: string) => void,
): readonly KubeObject[] {
  if (typeof desired !== 'string') return Array.isArray(desired) ? desired : [desired as KubeObject];
  return orThrow(parseManifests(desired, 'manifest', { onWarning })).map(({ value }) => value as KubeObject);
}

export function withNamespace(object: KubeObject, namespace: string): KubeObject {
  if (object.metadata?.namespace) return object;
  return { ...object, metadata: { ...object.metadata, namespace } };
}

/** `pods.>` means the same as `pods`: the subjects of facts end in the fact anyway. */
export function withoutTail(filter: string): string {
  return filter.length > 2 && filter.endsWith('.>') ? filter.slice(0, -2) : filter;
}
