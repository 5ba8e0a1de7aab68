// Errors for a node's forbidden requests, with the messages of Kubernetes' Node authorizer and NodeRestriction
// admission.
import type { ActorId } from '../../../messaging/identity.ts';
import { TroupeError } from '../../../schemas/errors.ts';

/** `secrets "x" is forbidden: User "system:node:n1" cannot get resource "secrets" in API group "" …` */
export function cannot(node: string, verb: string, id: ActorId, why?: string): TroupeError {
  const { plural, namespace } = id;
  const where = namespace === '' ? 'at the cluster scope' : `in the namespace "${namespace}"`;
  const what = `User "system:node:${node}" cannot ${verb} resource "${plural}" in API group "" ${where}`;
  return forbidden(id, why === undefined ? what : `${what}: ${why}`);
}

export function forbidden({ plural, name }: ActorId, why: string): TroupeError {
  const what = name === '' ? plural : `${plural} "${name}"`;
  return new TroupeError('FORBIDDEN', `${what} is forbidden: ${why}`);
}

export function unrelated(node: string): string {
  return `no relationship found between node '${node}' and this object`;
}
