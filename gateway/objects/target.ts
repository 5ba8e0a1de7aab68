// Resolves an API path to its target: a kind, a namespace, an object and a subresource.

import type { Discovery } from '../../client/discovery.ts';
import type { ActorId } from '../../messaging/identity.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { kindHint } from '../../schemas/k3s-hints.ts';
import type { Kind } from '../../schemas/kinds.ts';
import { BUILT_IN } from '../../schemas/kinds.ts';

export interface Target {
  readonly kind: Kind;
  /** An empty name means a collection. An empty namespace means all namespaces. */
  readonly id: ActorId;
  /** The subresource, such as `status`, `scale` or `eviction`; empty for the object itself. */
  readonly subresource: string;
}

/** The path parameters that the router extracted. */
export type PathParams = Readonly<Record<string, string | undefined>>;

/** The router parses `/namespaces/x/status` as a collection in the namespace, so these names need a special case. */
const NAMESPACE_SUBRESOURCES = ['status', 'finalize'];

/** Errors: `NOT_FOUND` for a resource that is not served. */
export async function resolveApiPath(params: PathParams, kinds: Discovery): Promise<Target> {
  const { group, version, namespace = '', plural = '', name = '', part = '' } = params;
  if (NAMESPACE_SUBRESOURCES.includes(plural) && namespace !== '' && name === '') {
    return resolveApiPath({ version, group, plural: 'namespaces', name: namespace, part: plural }, kinds);
  }
  const groupVersion = group === undefined ? version! : `${group}/${version}`;
  const served = BUILT_IN.at(groupVersion, plural) ? BUILT_IN : await kinds.refresh();
  const kind = served.at(groupVersion, plural);
  if (!kind) throw resourceNotFound(kindHint(groupVersion, plural, served.all));
  if (namespace !== '' && !kind.namespaced) throw resourceNotFound();
  if (kind.namespaced && namespace === '' && name !== '') throw resourceNotFound();
  return { kind, id: { plural: kind.plural, namespace, name }, subresource: part };
}

/** Uses kube-apiserver's wording, because kubectl prints the server's message. */
export function resourceNotFound(hint = ''): TroupeError {
  return new UnknownPathError('NOT_FOUND', `the server could not find the requested resource${hint}`);
}

/** The gateway serves nothing at the path, as opposed to a missing object. */
export class UnknownPathError extends TroupeError {}

export function methodNotAllowed(): TroupeError {
  return new TroupeError('UNSUPPORTED', 'the server does not allow this method on the requested resource');
}

/** As in Kubernetes, namespaces are deleted only by name. */
export function hasDeleteCollection({ plural }: Pick<Kind, 'plural'>): boolean {
  return plural !== 'namespaces';
}
