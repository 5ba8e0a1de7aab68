// Serves the writes of the NATS API: checks each request and sends it to its actor's mailbox.

import type { AnyEventObject } from 'xstate';
import { callerIn } from '../../../messaging/caller.ts';
import {
  asTroupeError,
  CONFIRMS_ERROR,
  decode,
  HEADER,
  isReply,
  MINIMAL_REPLY,
} from '../../../messaging/envelope.ts';
import { appliedWithoutResult } from '../../../messaging/outcome.ts';
import type { Message } from '../../../messaging/ports.ts';
import { RESERVED_EVENT, routeHeader } from '../../../messaging/user-event.ts';
import { deleteOptionsOf, isMutation } from '../../../messaging/verb-options.ts';
import { isStatus, TroupeError } from '../../../schemas/errors.ts';
import { asServed, converted } from '../../../schemas/kind.ts';
import type { Kind } from '../../../schemas/kinds.ts';
import { checkExactNumbers, checkNumbers } from '../../../schemas/numbers.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import {
  type ActorResponse,
  digestOfWrite,
  messageIdOf,
  parseNumberHeader,
  requestIdentityOf,
  respond,
} from '../../runtime/index.ts';
import { checkCreation } from '../admission/creation.ts';
import type { VerbHost } from '../definition/definition.ts';
import { checkHosted } from '../registry/hosted-kinds.ts';
import type { ResourceHost } from '../registry/registry.ts';
import { checkKindSize } from '../verbs/sizes.ts';
import { checkDepth } from '../verbs/verbs.ts';
import { throwConfirmed } from './confirmed-errors.ts';
import { eventDefinition, writeEvent } from './event-writes.ts';
import { resolveName } from './naming.ts';
import { finalizeRefusal } from './refusals.ts';
import { type AddressedRequest, checkNotStalled } from './requests.ts';

/** Verbs that carry an event to the actor of a user's kind. `ask` fails when the current state does not handle it. */
export const EVENT_VERBS: readonly string[] = ['send', 'ask'];

export async function handleWrite(
  host: ResourceHost,
  { events, kind: addressed, address, message, options, user, traceparent, isObserved }: AddressedRequest,
): Promise<void> {
  const definition = address.plural === 'events' ? eventDefinition : host.registry.get(address.plural);
  if (!definition) {
    throw new TroupeError('UNSUPPORTED', `${address.plural} cannot be written through the API`);
  }
  checkNotStalled(host);
  const { verb, plural, namespace } = address;
  checkKindSize(definition.kind, address, message.data.length);
  const given = decode(message.data);
  checkDepth(given);
  const isEvent = EVENT_VERBS.includes(verb);
  if (isEvent) checkExactNumbers(given, message.data);
  else checkNumbers(given, message.data);
  // The router and the owner's ledger read `dryRun` from the options only.
  const deletion = verb === 'delete' ? { dryRun: deleteOptionsOf(given, options).dryRun } : {};
  const id = messageIdOf(message.headers);
  const { name, body } = resolveName(verb, address, given, id, (length) => host.world.random.token(length));
  const kind =
    definition.kind.versions?.find(({ apiVersion }) => apiVersion === (body as KubeObject)?.apiVersion) ??
    addressed;
  const custom = definition.kind.versions && { version: kind.apiVersion, mustHandle: verb === 'ask' };
  const hostConfirms =
    verb === 'ask' && message.headers[HEADER.prefer] !== CONFIRMS_ERROR && !kind.convertAll;
  const ofEvent = isEvent && eventOptionsOf(message, hostConfirms);
  const target = { plural, namespace, name };
  const payload = options.patchType ? { patch: body } : { body };
  const event = isEvent
    ? parseUserEvent(body, kind, definition.isHosted)
    : { type: `object.${verb}`, ...payload };
  const checkHasHost = () =>
    host.startingKinds?.has(plural) ? Promise.resolve() : checkHosted(host.world.bus, host.subjects, kind);
  const sender = {
    from: address.node === undefined ? 'api' : `node/${address.node}`,
    id,
    identity: isMutation(verb, given, options) ? requestIdentityOf(message.headers) : undefined,
    user,
    traceparent,
    options: { ...options, ...deletion, ...custom, ...ofEvent, condition: message.headers[HEADER.condition] },
    withinMs: actorTimeoutMs(host, message),
    onNoResponders: isEvent ? checkHasHost : undefined,
  };
  const isOnlyForwarded = isEvent && !user && sender.from === 'api' && !isObserved;
  const offersRoute =
    isOnlyForwarded && typeof sender.identity === 'object' && definition.kind.versions?.length === 1;
  const send = (done: ActorResponse) => reply(host, message, kind, done, offersRoute);
  let earlier: ActorResponse | undefined;
  try {
    if (definition.isHosted && !isEvent) await checkHasHost();
    if (verb === 'create' || verb === 'apply') await checkCreation(host, definition, target);
  } catch (error) {
    if (definition === eventDefinition) throw error;
    earlier = await finalizeRefusal(host.router, target, event.type, sender, error, digestOfWrite(event));
  }
  if (definition === eventDefinition) return send(await writeEvent(host, events, target, event, sender));
  if (hostConfirms) {
    const untilMs = host.world.clock.monotonic() + sender.withinMs;
    return host
      .ask(target, event, sender, send)
      .catch((error) => throwConfirmed(host, target, untilMs, error));
  }
  if (!kind.convertAll) return earlier ? send(earlier) : host.ask(target, event, sender, send);
  const { value, headers } = earlier ?? (await host.router.ask(target, event, sender));
  const shown = isStatus(value)
    ? value
    : await converted(value as KubeObject, kind).catch(throwConversionFailed);
  send({ value: shown, headers });
}

function eventOptionsOf({ headers }: Message, hostConfirms: boolean): object {
  return {
    ...(HEADER.caller in headers && { caller: callerIn(headers) }),
    ...((hostConfirms || headers[HEADER.prefer] === CONFIRMS_ERROR) && { confirms: true }),
    ...(headers[HEADER.prefer] === MINIMAL_REPLY && { wants: 'nothing' }),
    ...(HEADER.generatedId in headers && { isIdGenerated: true }),
    ...(HEADER.credentials in headers && { credentials: headers[HEADER.credentials] }),
    ...(HEADER.public in headers && { mustBePublic: true }),
  };
}

function throwConversionFailed(error: unknown): never {
  throw appliedWithoutResult(`its result cannot be converted: ${asTroupeError(error).message}`);
}

/**
 * The actor request's timeout, at most `requestTimeoutMs`. It is `replyMarginMs` shorter than the client's, so
 * the client gets the cause of a failure.
 */
function actorTimeoutMs(host: VerbHost, { headers }: Message): number {
  const { requestTimeoutMs, replyMarginMs } = host.limits;
  const clientTimeoutMs = parseNumberHeader(headers[HEADER.timeout]);
  return clientTimeoutMs === undefined
    ? requestTimeoutMs
    : Math.max(1, Math.min(clientTimeoutMs - replyMarginMs, requestTimeoutMs));
}

/**
 * Never throws, because the change is committed. A reply that cannot be sent is replaced by an error with the reason.
 */
function reply(
  host: VerbHost,
  message: Message,
  kind: Kind,
  { value, headers }: ActorResponse,
  offersRoute: boolean,
): void {
  const shown: Record<string, string> = offersRoute
    ? { [HEADER.route]: routeHeader(host.limits.shards) }
    : {};
  const owners = offersRoute && host.mail?.ownersHeader(kind.plural, host.limits.shards);
  if (owners) shown[HEADER.owners] = owners;
  for (const name of [HEADER.result, HEADER.revision, HEADER.warning])
    if (headers[name]) shown[name] = headers[name];
  const object = isStatus(value) || isReply(value) ? undefined : asServed(value as KubeObject, kind);
  // The gateway would add only implied `managedFields`, so it can forward an object that has its own.
  if (message.headers[HEADER.batch] !== undefined && object?.metadata?.managedFields)
    shown[HEADER.batch] = object.metadata.resourceVersion || '0';
  respond(message, { ok: true, value: object ?? value, headers: shown }, host.world.trace);
}

function parseUserEvent(body: unknown, { kind }: Kind, isHosted = false): AnyEventObject {
  if (!isHosted)
    throw new TroupeError('UNSUPPORTED', `a ${kind} accepts no events: only kinds from defineKind do`);
  const { type } = (body ?? {}) as { type?: unknown };
  if (typeof type !== 'string') throw new TroupeError('BAD_REQUEST', 'an event needs a "type"');
  if (RESERVED_EVENT.test(type))
    throw new TroupeError('BAD_REQUEST', `the event type ${JSON.stringify(type)} is reserved`);
  return body as AnyEventObject;
}
