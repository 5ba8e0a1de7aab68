// The verb `redeliver`: sends a dead letter again, and deletes it when that has succeeded.
//
// The message has an ID that follows from the dead letter, so a redelivery that is repeated after a crash, or that two
// users request at once, is applied once. The receiver also remembers a refusal under that ID. So a refusal is counted
// in the dead letter, which gives the next redelivery a new ID.

import { asTroupeError, decodeReply, encode } from '../../../messaging/envelope.ts';
import { type ActorId, idOfKey, keyOf } from '../../../messaging/identity.ts';
import { appliedWithoutResult, isFinal, wasApplied, withoutFinal } from '../../../messaging/outcome.ts';
import { RESERVED_EVENT } from '../../../messaging/user-event.ts';
import { hasUnknownSender } from '../../../migrations/records/handler-records.ts';
import { isAdministrator, type UserInfo } from '../../../schemas/access/user.ts';
import { actorNameErrors } from '../../../schemas/custom/actor-name.ts';
import { storagePlural } from '../../../schemas/custom/custom-kind.ts';
import {
  type DeadLetter,
  type DeadLetterSpec,
  partNames,
  REDELIVERY_ID,
} from '../../../schemas/dead-letter.ts';
import { fromStatus, hasCode, orElse, TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { labelErrors } from '../../../schemas/names.ts';
import { checkExactNumbers } from '../../../schemas/numbers.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import { authorize } from '../../access/authorizer.ts';
import { permissionsFor } from '../../access/nats-verbs.ts';
import { type Rerouted, type RerouteRequest, republish, unpackEvent } from '../../machines/index.ts';
import {
  type Condition,
  checkDepth,
  checkHosted,
  conditionOf,
  conditionText,
  finalizeRefusal,
  isUnmet,
  type KindVerb,
  receiverOf,
  unknownKind,
  type VerbHost,
} from '../../resources/index.ts';
import { type CallNotes, DELETE, recordIn } from '../../runtime/index.ts';
import { FROM_POD, republishInPod } from '../hosting/pod-streams.ts';

const MAX_MESSAGE_LENGTH = 512;
/** The parts of a dead letter are stored after it, normally within this time. */
const PARTS_WITHIN_MS = 60_000;
const SUCCESS = { apiVersion: 'v1', kind: 'Status', metadata: {}, status: 'Success' } as const;

export const redeliver: KindVerb = async (id, body, host, { options, ...sender }) => {
  if (Object.keys(body ?? {}).length > 0) throw new TroupeError('BAD_REQUEST', 'redeliver takes no body');
  const entry = await host.bucket.get(keyOf(id), { confirmed: true });
  const letter = (entry && recordIn(entry)?.object) as DeadLetter | undefined;
  const how = { ...sender, from: 'api' };
  if (!letter) {
    // An earlier copy of this request may have redelivered and deleted it, and then has a stored outcome.
    await finalizeRefusal(host.router, id, DELETE, how, notFound(id));
    return SUCCESS;
  }
  const given = conditionOf({ options });
  const isRetry = options?.isRetry === true;
  const uid = await requiredUid(host, id, letter, isRetry);
  await sendAgain(host, id, letter, entry!.revision, sender.user, uid ? { ...given, uid } : given).catch(
    async (error: unknown) => {
      if (isUnmet(error)) await requiredUid(host, id, letter, isRetry);
      throw error;
    },
  );
  const preconditions = { uid: letter.metadata.uid };
  await host.router.ask(id, { type: DELETE, body: { preconditions } }, how).catch((error: unknown) => {
    if (hasCode(error, 'NOT_FOUND')) return;
    throw appliedWithoutResult(`the dead letter cannot be deleted: ${asTroupeError(error).message}`);
  });
  // expiry.ts deletes those that are left.
  for (const name of partNames(id.name, letter.spec!.parts))
    await host.router.ask({ ...id, name }, { type: DELETE, body: {} }, { from: 'host' }).catch(() => {});
  return SUCCESS;
};

/** Undefined if any actor with the receiver's ID may get it. Errors: `GONE`, after it is deleted; `BAD_REQUEST`. */
async function requiredUid(
  host: VerbHost,
  id: ActorId,
  letter: DeadLetter,
  isRetry: boolean,
): Promise<string | undefined> {
  const receiver = await receiverOf(host.bucket, letter);
  if (receiver.type === 'any') return undefined;
  if (receiver.type === 'only') return receiver.uid;
  if (receiver.type === 'unknown') {
    // Only the operator can tell whether it was meant for the deleted actor alone.
    if (isRetry) throw cannotRedeliver(id, 'its actor was deleted');
    return undefined;
  }
  const body = { preconditions: { uid: letter.metadata.uid } };
  // expiry.ts deletes it if this fails.
  await host.router.ask(id, { type: DELETE, body }, { from: 'host' }).catch(() => {});
  const text = `dead letter "${id.name}" has ended with the actor that sent it to itself`;
  throw new TroupeError('GONE', text, { details: { name: id.name } });
}

async function sendAgain(
  host: VerbHost,
  id: ActorId,
  letter: DeadLetter,
  revision: number,
  user: UserInfo | undefined,
  condition: Condition | undefined,
): Promise<void> {
  // A finalizer keeps a dead letter that has been redelivered.
  if (letter.metadata.deletionTimestamp) throw cannotRedeliver(id, 'it is being deleted');
  if (letter.spec!.partOf) throw cannotRedeliver(id, `it is a part of "${letter.spec!.partOf}"`);
  if (letter.spec!.review)
    throw cannotRedeliver(id, 'its work has ended; check its calls, and then delete it');
  const spec = await routed(host, id, await withParts(host, id, letter));
  if (!spec) return;
  const messageId = `${REDELIVERY_ID}${letter.metadata.uid}-${spec.redeliveries ?? 0}`;
  // An erasure removes only the dead letters that name their receiver.
  const storedAt = letter.spec!.receiver && revision;
  const refusal = await (spec.publication === undefined
    ? sendEvent(host, id, { ...spec, storedAt, condition }, messageId, user)
    : publish(host, id, letter, messageId, user));
  if (!refusal) return;
  const { code, message } = refusal;
  const counted = {
    ...(!isUnmet(refusal) && { code, message: message.slice(0, MAX_MESSAGE_LENGTH) }),
    redeliveries: (spec.redeliveries ?? 0) + 1,
    order: spec.order ?? revision,
    receiver: spec.receiver,
    final: spec.final ?? (refusal.details.refused ? 'Refused' : undefined),
  };
  await host.router.ask(id, { type: 'object.patch', body: { spec: counted } }, { from: 'host' });
  throw refusal;
}

/** The spec with its whole `packedEvent`. */
async function withParts(
  host: VerbHost,
  id: ActorId,
  { metadata, spec }: DeadLetter,
): Promise<DeadLetterSpec> {
  if (!spec!.parts) return spec!;
  let packedEvent = '';
  for (const name of partNames(id.name, spec!.parts)) {
    const entry = await host.bucket.get(keyOf({ ...id, name }), { confirmed: true });
    const part = ((entry && recordIn(entry)?.object) as DeadLetter | undefined)?.spec;
    const hasOtherCaller = spec!.caller !== undefined && part?.caller !== spec!.caller;
    // A limited service can create dead letters only for its own kinds.
    if (part?.partOf === id.name && part.kind === spec!.kind && !hasOtherCaller)
      packedEvent += part.packedEvent ?? '';
    else if (host.world.clock.now() - Date.parse(metadata.creationTimestamp!) < PARTS_WITHIN_MS)
      throw new TroupeError('UNAVAILABLE', `dead letter "${id.name}" is still being stored`);
    else throw cannotRedeliver(id, `its part "${name}" does not exist`);
  }
  return { ...spec!, packedEvent };
}

/**
 * Gives a stream message without an event the receiver and the event that its subscription names now. Undefined if the
 * subscription skips it. A failure is not counted, since a replica of another release may have delivered the message.
 */
async function routed(
  host: VerbHost,
  id: ActorId,
  spec: DeadLetterSpec,
): Promise<DeadLetterSpec | undefined> {
  const { world, subjects, limits, registry } = host;
  const { streamMessage: message } = spec;
  if (!message || (spec.event ?? spec.packedEvent ?? spec.publication) !== undefined) return spec;
  const { kind } = registry.get(storagePlural(spec.kind)) ?? {};
  if (!kind) throw unknownKind(spec.kind);
  const request: RerouteRequest = { name: id.name, message };
  const reply = await world.bus
    .request(subjects.reroute(kind.plural), encode(request), { timeoutMs: 2 * limits.attemptTimeoutMs })
    .catch(async (error: unknown) => {
      if (!hasCode(error, 'UNAVAILABLE') || !error.details.noResponders) throw error;
      await checkHosted(world.bus, subjects, kind);
      throw cannotRedeliver(id, `the replicas of ${kind.kind} have no subscription`);
    });
  const { to, event } = decodeReply(reply) as Rerouted;
  if (!to) return undefined;
  const receiver = { kind: spec.kind, namespace: to.namespace || undefined, name: to.name };
  return { ...spec, receiver, event: JSON.stringify(event) };
}

/** Resolves to the refusal of the receiver, if any. */
async function sendEvent(
  host: VerbHost,
  id: ActorId,
  spec: DeadLetterSpec & { storedAt?: number; condition?: Condition },
  messageId: string,
  user: UserInfo | undefined,
): Promise<TroupeError | undefined> {
  const { receiver, event: plain, packedEvent, run, caller, truncated, storedAt } = spec;
  const text = packedEvent === undefined ? plain : orElse('', () => unpackEvent(packedEvent));
  if (text === undefined)
    throw cannotRedeliver(id, truncated ? 'its event was too large to keep' : 'it has no event');
  if (!receiver) throw cannotRedeliver(id, 'it has no receiver');
  const event = parsed(id, text);
  if (typeof event.type !== 'string' || RESERVED_EVENT.test(event.type))
    throw cannotRedeliver(id, 'its event has no type, or a reserved one');
  const { kind, isHosted } = host.registry.get(storagePlural(receiver.kind)) ?? {};
  if (!kind) throw unknownKind(receiver.kind);
  if (!isHosted) throw cannotRedeliver(id, `a ${kind.kind} accepts no events`);
  const to = receiverId(kind, receiver);
  if (!to) throw cannotRedeliver(id, `its receiver is not a valid name of a ${kind.kind}`);
  if (user)
    for (const wanted of permissionsFor(kind, { ...to, verb: 'send' })) await authorize(host, user, wanted);
  const given = await notesIn(host, spec, user);
  const notes = spec.callerLeft ? { ...given, callerLeft: true } : given;
  // If an actor's own call fails again, the new dead letter must also end with it.
  const sentBy = spec.sender === keyOf(to) ? 'self' : hasUnknownSender(spec) && 'unknown';
  try {
    await host.router.ask(to, event, {
      from: keyOf(id),
      id: messageId,
      identity: 'key',
      user,
      options: {
        mustHandle: true,
        wants: 'nothing',
        run,
        caller,
        notes: sentBy ? { ...notes, sentBy } : notes,
        storedAt,
        condition: spec.condition && conditionText(spec.condition),
      },
      hasShardGroup: true,
      onNoResponders: () => checkHosted(host.world.bus, host.subjects, kind),
    });
  } catch (thrown) {
    const error = asTroupeError(thrown);
    if (isFinal(error)) return withoutFinal(error);
    if (!wasApplied(error)) throw error;
  }
  return undefined;
}

/** A refusal goes to the sender only if the user could send it there. Otherwise it becomes a dead letter. */
async function notesIn(
  host: VerbHost,
  { dueAt, onRefused }: DeadLetterSpec,
  user: UserInfo | undefined,
): Promise<CallNotes | undefined> {
  const others = dueAt === undefined ? undefined : { dueAt };
  const sender = onRefused && orElse(undefined, () => idOfKey(onRefused.sender));
  const { kind, isHosted } = (sender && host.registry.get(sender.plural)) ?? {};
  const to = kind && isHosted && receiverId(kind, { ...sender!, kind: kind.plural });
  if (!to || RESERVED_EVENT.test(onRefused!.method)) return others;
  try {
    if (user)
      for (const wanted of permissionsFor(kind, { ...to, verb: 'send' })) await authorize(host, user, wanted);
  } catch (error) {
    if (hasCode(error, 'FORBIDDEN')) return others;
    throw error;
  }
  return { dueAt, onRefused: { sender: keyOf(to), method: onRefused!.method } };
}

/** Anyone who may create a dead letter chooses its receiver, so that is checked like the subject of a request. */
function receiverId(
  kind: Kind,
  { namespace = '', name }: NonNullable<DeadLetterSpec['receiver']>,
): ActorId | undefined {
  const isInScope = kind.namespaced ? labelErrors(namespace).length === 0 : namespace === '';
  return isInScope && actorNameErrors(name).length === 0
    ? { plural: kind.plural, namespace, name }
    : undefined;
}

/** RBAC has no permission for a subject, and the host publishes with its own credential. */
async function publish(
  host: VerbHost,
  id: ActorId,
  { metadata, spec }: DeadLetter,
  messageId: string,
  user: UserInfo | undefined,
): Promise<TroupeError | undefined> {
  if (user && !isAdministrator(user))
    throw new TroupeError('FORBIDDEN', 'only an administrator may redeliver a message to a NATS subject');
  const publication = parsed(id, spec!.publication!);
  const refusal = await (metadata.annotations?.[FROM_POD]
    ? republishInPod(host, spec!.kind, { publication, id: messageId })
    : republish(host, publication, messageId));
  return refusal && fromStatus(refusal);
}

function parsed(id: ActorId, text: string): Record<string, unknown> {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    throw cannotRedeliver(id, 'its content is not JSON');
  }
  checkDepth(value);
  checkExactNumbers(value, text);
  return { ...(value as object) };
}

function cannotRedeliver({ name }: ActorId, why: string): TroupeError {
  return new TroupeError('BAD_REQUEST', `dead letter "${name}" cannot be redelivered: ${why}`);
}
