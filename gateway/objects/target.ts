// What a path of the API names: a kind, a namespace, an object, a part of it.

import type { Discovery } from '../../messaging/client/discovery.ts';
import type { ActorId } from '../../messaging/identity.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Kind } from '../../schemas/kinds.ts';
import { BUILT_IN } from '../../schemas/kinds.ts';

export interface Target {
  readonly kind: Kind;
  /** Of a collection without a name; over all namespaces without a namespace. */
  readonly id: ActorId;
  /** `status`, `scale`, `eviction`, …; empty for the object itself. */
  readonly part: string;
}

/** The words of a path, as a route has named them. */
export type Words = Readonly<Record<string, string | undefined>>;

/** `/namespaces/x/status` reads as a collection in the namespace. */
const PARTS_OF_NAMESPACES = ['status', 'finalize'];

/** Errors: `NOT_FOUND` for what is not served. */
export async function targetOf(words: Words, kinds: Discovery): Promise<Target> {
  const { group, version, namespace = '', plural = '', name = '', part = '' } = words;
  if (PARTS_OF_NAMESPACES.includes(plural) && namespace !== '' && name === '') {
    return targetOf({ version, group, plural: 'namespaces', name: namespace, part: plural }, kinds);
  }
  const groupVersion = group === undefined ? version! : `${group}/${version}`;
  const kind = BUILT_IN.at(groupVersion, plural) ?? (await kinds.refresh()).at(groupVersion, plural);
  if (!kind || (namespace !== '' && !kind.namespaced)) throw unserved();
  if (kind.namespaced && namespace === '' && name !== '') throw unserved();
  return { kind, id: { plural: kind.plural, namespace, name }, part };
}

/** kubectl's words for it: it shows those of the server. */
export function unserved(): TroupeError {
  return new TroupeError('NOT_FOUND', 'the server could not find the requested resource');
}

export function methodNotAllowed(): TroupeError {
  return new TroupeError('UNSUPPORTED', 'the server does not allow this method on the requested resource');
}

/** As in Kubernetes, namespaces are deleted only by name. */
export function hasDeleteCollection({ plural }: Pick<Kind, 'plural'>): boolean {
  return plural !== 'namespaces';
}
