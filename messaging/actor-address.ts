// Resolves the ID that a user gives for an actor to the actor's identity. Clients, messages between actors and
// subscriptions all use this one function, so that the same ID reaches the same actor.
import { escapeId, MAX_NAME_BYTES, SHORTENED } from '../schemas/custom/actor-name.ts';
import { TroupeError } from '../schemas/errors.ts';
import type { Kind } from '../schemas/kind.ts';
import type { ActorId } from './identity.ts';
import { sha256 } from './system/digest.ts';

/** An actor's ID, which is any string; an ID with a namespace; or the `metadata` of its object. */
export type ActorAddress =
  | string
  | { readonly namespace?: string; readonly id: string }
  | { readonly namespace?: string; readonly name: string };

type AddressedKind = Pick<Kind, 'plural' | 'namespaced'>;

/** The start of a shortened name: 64 characters of the ID, escaped. */
const START = /^(?:~u.{4}|~..|[^~]){0,64}/u;

/** `namespace` applies unless the address has one. Errors: `BAD_REQUEST`. */
export function resolveActor(kind: AddressedKind, address: ActorAddress, namespace = 'default'): ActorId {
  const given: { namespace?: string; id?: unknown; name?: unknown } =
    typeof address === 'string' ? { id: address } : (address ?? {});
  const name = typeof given.id === 'string' ? nameOf(given.id) : given.name;
  if (typeof name !== 'string' || name === '') {
    throw new TroupeError('BAD_REQUEST', 'an actor is addressed by a string, or by { namespace, id }');
  }
  return {
    plural: kind.plural,
    namespace: kind.namespaced ? given.namespace || namespace || 'default' : '',
    name,
  };
}

function nameOf(id: string): string {
  const name = escapeId(id);
  if (Buffer.byteLength(name) <= MAX_NAME_BYTES) return name;
  return `${START.exec(name)![0]}${SHORTENED}${sha256(name)}`;
}
