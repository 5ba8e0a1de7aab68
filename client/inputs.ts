// Pure helpers that normalize the objects, manifests and filters that users pass to the client.

import type { ActorId } from '../messaging/identity.ts';
import { isDryRun } from '../messaging/verb-options.ts';
import { TroupeError } from '../schemas/errors.ts';
import { parseManifests } from '../schemas/manifest.ts';
import type { KubeObject } from '../schemas/object.ts';
import { orThrow } from '../schemas/or-throw.ts';

/** Returns the names of all containers of a pod, and its default container. */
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

/** One line with a dot or a slash, which is neither a mapping nor a comment. */
const PATH = /^(?=.*[./])(?!\.\.\.$)[\w./~-][\w./~@ -]*$/;

export function parseObjects(
  desired: string | object,
  onWarning?: (warning: string) => void,
): readonly KubeObject[] {
  if (typeof desired !== 'string') return Array.isArray(desired) ? desired : [desired as KubeObject];
  if (PATH.test(desired))
    throw new TroupeError('BAD_REQUEST', 'a manifest looks like a path: read the file, and pass its text');
  return orThrow(parseManifests(desired, 'manifest', { onWarning })).map(({ value }) => value as KubeObject);
}

export function withNamespace(object: KubeObject, namespace: string): KubeObject {
  if (object.metadata?.namespace) return object;
  return { ...object, metadata: { ...object.metadata, namespace } };
}

/**
 * Removes a trailing `.>`. `pods.>` is equivalent to `pods`, because the subject of a fact always has further tokens.
 */
export function withoutTrailingWildcard(filter: string): string {
  return filter.length > 2 && filter.endsWith('.>') ? filter.slice(0, -2) : filter;
}

/** The body of an `evict` request. */
export function evictionOf({ name, namespace }: ActorId, options: object, dryRun?: boolean): object {
  const deleteOptions = { ...options, ...(isDryRun({ dryRun }) && { dryRun: ['All'] }) };
  return { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name, namespace }, deleteOptions };
}
