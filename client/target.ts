// Resolves the kind and name that a user gives (`pod`, `default/web`) to an object's identity.

import type { ActorId } from '../messaging/identity.ts';
import { TroupeError } from '../schemas/errors.ts';
import { resourceHint } from '../schemas/k3s-hints.ts';
import { groupOf, type Kind } from '../schemas/kind.ts';
import { BUILT_IN, exactPlural } from '../schemas/kind-table.ts';
import { missingType, noMatchingKind } from '../schemas/missing-type.ts';
import type { KubeObject } from '../schemas/object.ts';

export const DEFAULT_NAMESPACE = 'default';

/** The properties of a kind that a handle needs. */
export type KindName = Pick<Kind, 'apiVersion' | 'plural' | 'resource' | 'singular' | 'namespaced'>;

/** The unambiguous name of a kind: `pods`, `orders.example.dev`. */
export function qualifiedKindName(kind: KindName): string {
  return kind.resource ? `${kind.resource}.${groupOf(kind)}` : exactPlural(kind);
}

/** Resolves a name such as `po`, `pod`, `pods` or `Pod` to its kind. Errors: `UNSUPPORTED`. */
export function kindNamed(kindName: string, kinds = BUILT_IN): Kind {
  const kind = kinds.find(kindName);
  if (kind) return kind;
  const text = `the server doesn't have a resource type "${kindName}"`;
  throw new TroupeError('UNSUPPORTED', text + resourceHint(kindName));
}

/** Parses `default/web` or `web` into an identity. Cluster-scoped kinds use only the name. */
export function parseObjectId(kind: KindName, name: string): ActorId {
  const slash = name.indexOf('/');
  const namespace = slash < 0 ? DEFAULT_NAMESPACE : name.slice(0, slash);
  const own = name.slice(slash + 1);
  if (own === '') throw new TroupeError('BAD_REQUEST', 'resource name may not be empty');
  return { plural: kind.plural, namespace: kind.namespaced ? namespace : '', name: own };
}

/** The identity of a collection, in one namespace or in all of them. */
export function collectionOf(kind: Kind, namespace = ''): ActorId {
  return { plural: kind.plural, namespace: kind.namespaced ? namespace : '', name: '' };
}

/**
 * Reads the kind and identity from an object. Errors: `UNSUPPORTED` for an unknown kind, `BAD_REQUEST` for a missing
 * one.
 */
export function identifyObject(
  object: KubeObject,
  namespace = DEFAULT_NAMESPACE,
  kinds = BUILT_IN,
): { kind: Kind; id: ActorId } {
  if (typeof object !== 'object' || object === null || Array.isArray(object)) {
    throw new TroupeError('BAD_REQUEST', 'an object was expected, with apiVersion and kind');
  }
  for (const field of ['kind', 'apiVersion'] as const) {
    if (typeof object[field] === 'string' && object[field] !== '') continue;
    throw missingType(field, object);
  }
  const kind = kinds.of(object);
  if (!kind) throw noMatchingKind(object, kinds.all);
  const { name, namespace: given } = (object.metadata ?? {}) as Partial<KubeObject['metadata']>;
  const id = {
    plural: kind.plural,
    namespace: kind.namespaced ? String(given || namespace) : '',
    name: String(name ?? ''),
  };
  return { kind, id };
}
