// Errors for a node's forbidden requests, with the messages of Kubernetes' Node authorizer and NodeRestriction
// admission.
import type { ActorId } from '../../../messaging/identity.ts';
import { TroupeError } from '../../../schemas/errors.ts';

/** `secrets "x" is forbidden: User "system:node:n1" cannot get resource "secrets" in API group "" …` */
export function verbForbidden(node: string, verb: string, id: ActorId, reason?: string): TroupeError {
  const { plural, namespace } = id;
  const where = namespace === '' ? 'at the cluster scope' : `in the namespace "${namespace}"`;
  const text = `User "system:node:${node}" cannot ${verb} resource "${plural}" in API group "" ${where}`;
  return forbidden(id, reason === undefined ? text : `${text}: ${reason}`);
}

export function forbidden({ plural, name }: ActorId, reason: string): TroupeError {
  const text = name === '' ? plural : `${plural} "${name}"`;
  return new TroupeError('FORBIDDEN', `${text} is forbidden: ${reason}`);
}

export function noRelationship(node: string): string {
  return `no relationship found between node '${node}' and this object`;
}
