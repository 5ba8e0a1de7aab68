// The destinations of a machine's `sendTo` and `publish` actions, and their translation into outbox messages. A target
// is plain JSON, so a timer or a context can store it.
import type { AnyEventObject } from 'xstate';
import { type ActorAddress, resolveActor } from '../../../messaging/actor-address.ts';
import {
  checkBytes,
  checkHeaders,
  checkKey,
  checkSubject,
  MAX_NAME_BYTES,
  MAX_STORED_HEADER_BYTES,
  sizeBytes,
} from '../../../messaging/checks.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { PREFIX } from '../../../messaging/subjects.ts';
import { RESERVED_EVENT } from '../../../messaging/user-event.ts';
import { storagePlural } from '../../../schemas/custom/custom-kind.ts';
import { eventJson, plainJson } from '../../../schemas/custom/tagged-values.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { labelErrors } from '../../../schemas/names.ts';
import { checkDefinition, checkedLater, fields, mandatory, ofType } from '../../../schemas/options.ts';
import type { EventMessage, NewMessage, Publication } from '../../runtime/index.ts';
import type { Target } from '../record/stored-outbox.ts';
import { PUBLISH } from '../xstate/protocol.ts';

/** A subject that is built from a user's text must not reach the cluster's own API, its store or an inbox. */
const RESERVED_SUBJECTS = new RegExp(`^(\\$|_INBOX|${PREFIX}\\.)`);
/** Leaves room for the headers that the outbox adds. */
const MAX_HEADER_BYTES = MAX_STORED_HEADER_BYTES - 1_024;

/** A kind from `defineKind`, or the name of the CustomResourceDefinition of a namespaced one. */
export type KindOrName = { readonly kind: Kind } | string;

export function targetOf(given: KindOrName, address: ActorAddress): Target {
  const named = (name: string) => ({ plural: storagePlural(name), namespaced: true });
  const { plural = '', namespaced } = typeof given === 'string' ? named(given) : (given?.kind ?? {});
  if (!/^[a-z0-9-]+(_[a-z0-9-]+)+$/.test(plural))
    throw badTarget('the kind must come from defineKind, or be a name such as "wallets.actors.troupe.dev"');
  return { kind: { plural, namespaced, hasOpaqueIds: true }, address };
}

function addressOf({ kind, address }: Target): ActorAddress {
  if (kind.hasOpaqueIds || typeof address !== 'string') return address;
  const [, namespace, id] = /^([^/]*)\/(.*)$/s.exec(address) ?? [];
  return id !== undefined && (!namespace || labelErrors(namespace).length === 0)
    ? { namespace, id }
    : address;
}

export function eventMessage(to: Target, event: AnyEventObject, sender: ActorId): EventMessage {
  if (typeof to?.kind?.plural !== 'string')
    throw badTarget('the target must be a child or the result of actorOf()');
  if (typeof event?.type !== 'string') throw badTarget('an event needs a "type"');
  if (RESERVED_EVENT.test(event.type)) throw badTarget(`the event type "${event.type}" is reserved`);
  const id = resolveActor(to.kind, addressOf(to), sender.namespace);
  if (labelErrors(id.namespace || 'default').length > 0) throw badTarget('the namespace is not valid');
  checkKey(keyOf(id));
  return { to: keyOf(id), event: eventJson(event), ...(to.onRefused && { onRefused: to.onRefused }) };
}

/** The message that the parameters of a `sendTo`, a failed call or a refusal describe. Throws if they are invalid. */
export function outboxMessageOf(params: unknown, sender: ActorId): NewMessage {
  const { built } = params as { built?: EventMessage };
  if (built) return built;
  const { to, event, cause } = params as { to: Target; event: AnyEventObject; cause?: string };
  return event?.type === PUBLISH
    ? publication(event.publication)
    : { ...eventMessage(to, event, sender), cause };
}

export const PUBLISH_OPTIONS = fields<Publication>({
  subject: mandatory(ofType('string')),
  data: checkedLater('any value'),
  headers: checkedLater('an object of strings'),
  stream: checkedLater('a stream name'),
});

/** Throws if the options of `publish` are invalid. */
export function publication(options: Publication): Publication {
  const refuse = (text: string) => new TypeError(`publish: ${text}`);
  checkDefinition(PUBLISH_OPTIONS, options, 'publish', (message) => new TypeError(message));
  const { subject, data, headers, stream } = options;
  checkSubject(subject);
  if (RESERVED_SUBJECTS.test(subject)) throw refuse(`the subject "${subject}" is reserved`);
  if (stream !== undefined && !/^[^\s.*>/\\]+$/.test(stream)) throw refuse(`"${stream}" is no stream name`);
  checkBytes('a stream name', stream ?? '', MAX_NAME_BYTES);
  if (Object.values(headers ?? {}).some((value) => typeof value !== 'string'))
    throw refuse('the values of headers must be strings');
  checkHeaders(headers ?? {});
  const headerBytes = sizeBytes(new Uint8Array(), headers);
  if (stream !== undefined && headerBytes > MAX_HEADER_BYTES)
    throw refuse(`headers of ${headerBytes} bytes exceed the limit of ${MAX_HEADER_BYTES} for a stream`);
  return plainJson({ subject, data, headers, stream });
}

function badTarget(text: string): TypeError {
  return new TypeError(`cannot send to an actor: ${text}`);
}
