// The outbox's part in the decisions of a user's actor: it stores the messages that a step sends in that step's commit,
// records the progress of their delivery, and keeps the record of a deleted object until they are delivered. Pure.
import type { AnyEventObject } from 'xstate';
import { type ActorId, fromToken, idOfKey } from '../../../messaging/identity.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { fromStatus, type Status, TroupeError } from '../../../schemas/errors.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { OutboxFailed } from '../../resources/kinds/machine-types.ts';
import type { VerbOutcome } from '../../resources/verbs/verbs.ts';
import { type ActorMessage, isUserEvent } from '../../runtime/activation/mailbox.ts';
import { type ActorRecord, stateOf } from '../../runtime/store/record.ts';
import { UPGRADE } from '../lifecycle/release.ts';
import { applyProgress, PROGRESS, type Progress } from '../outbox/progress.ts';
import { deliveryStamp, isQuery, RELEASE } from '../outbox/replies.ts';
import { isRunActive, slotsAfter, withMovedSlots, withSlots } from '../outbox/runs.ts';
import { messageOf } from '../outbox/targets.ts';
import {
  ACTOR_HEADROOM,
  callOf,
  checkMessagesFit,
  fits,
  isPending,
  type NewMessage,
  OUTBOX_DUE,
  OUTBOX_LIMITS,
  type Outgoing,
  type OutgoingMessage,
  withCallsOf,
  withMessages,
} from '../record/stored-outbox.ts';
import { REPORT, SEND } from '../xstate/protocol.ts';
import { DEADLINE, type DecideContext, type Decision, type LoadedRecord, REFUSED } from './decide.ts';
import { decideForUser } from './decide-durable.ts';

/** Kernel event: returns the object. */
export const READ = 'actor.read';

/** The event by which a machine learns that a message of `sendTo` or `publish` was refused or is undeliverable. */
const OUTBOX_FAILED = 'outbox.failed';

const NO_CHANGE: Decision = {
  record: undefined,
  remove: false,
  effects: [],
  object: undefined,
  value: undefined,
};

/** Decides on any message to a user's actor. `outcome` is the result of admission, for a write verb. */
export function decideUserMessage(
  message: ActorMessage,
  loaded: LoadedRecord | undefined,
  context: DecideContext,
  outcome?: VerbOutcome,
): Decision {
  const { event, options } = message;
  if (outcome) return decideForUser(message, loaded, context, outcome);
  if (event.type === RELEASE) return NO_CHANGE;
  if (event.type === PROGRESS) return decideProgress(message, loaded, context);
  if (event.type === DEADLINE && event.deadline === OUTBOX_DUE && loaded)
    return { ...NO_CHANGE, value: { accepted: true } };
  if (event.type === READ && !loaded) throw notFound(context.id);
  if (event.type === READ) return { ...NO_CHANGE, object: loaded!.record.object };
  const outgoing = loaded?.record.actor.outgoing;
  if (outgoing?.isDeleted && event.type !== REFUSED) {
    if (isUserEvent(message)) throw deletedError(message, outgoing, context);
    return NO_CHANGE;
  }
  const isHandled = isQuery(context.definition, event);
  return decideForUser(
    isHandled ? { ...message, options: { ...options, mustHandle: false } } : message,
    loaded,
    context,
  );
}

/** An event that would create the next actor is retried, unless two deleted actors could wait for each other. */
function deletedError(
  { options }: ActorMessage,
  { messages }: Outgoing,
  { id, definition }: DecideContext,
): TroupeError {
  if (!definition.initialSpec || (options?.isSenderDeleted && messages)) return notFound(id);
  const text = `${definition.kind.kind} "${id.name}" is being deleted, and its outbox is not empty yet`;
  return new TroupeError('UNAVAILABLE', text);
}

/** Moves the messages that a decision sends into its record. Errors: `TOO_MANY_REQUESTS`. */
export function withOutbox(
  decision: Decision,
  message: ActorMessage,
  loaded: LoadedRecord | undefined,
  context: DecideContext,
  traceparent?: string,
): Decision {
  if (!decision.record || message.event.type === PROGRESS) return decision;
  let before = loaded?.record.actor.outgoing;
  if (message.event.type === UPGRADE && before?.slots)
    before = withMovedSlots(
      before,
      context.stepper.resume(stateOf(decision.record, context.definition)).effects,
    );
  return withSends(decision, before, headroomFor(message), context, traceparent);
}

/** The result of an effect has no sender that could retry it, so only the size of a record limits what it sends. */
function headroomFor(message: ActorMessage): number {
  const isReport = REPORT in message.event;
  if (message.uid !== undefined && !isReport) return Number.POSITIVE_INFINITY;
  return isReport || deliveryStamp(message) || message.event.type === 'object.delete' ? ACTOR_HEADROOM : 1;
}

function withSends(
  decision: Decision,
  before: Outgoing | undefined,
  headroom: number,
  { id, nowMs }: DecideContext,
  traceparent?: string,
): Decision {
  const sent = messagesIn(decision, id).map((one) => ('to' in one ? { ...one, traceparent } : one));
  const record = decision.record!;
  const effects = withSlots(decision.effects.filter(({ type }) => type !== SEND));
  const slots = slotsAfter(before?.slots, effects, record.actor.applied);
  if (sent.length === 0 && !before && !slots) return decision;
  const added = { sequence: 0, ...(sent.length > 0 ? withMessages(before, sent) : before), slots };
  if (sent.length > 0) checkRoom(added, headroom);
  const recordWith = (outgoing: Outgoing) => ({ ...record, actor: { ...record.actor, outgoing } });
  const outgoing = withCallsOf(added, (run) => isRunActive(recordWith(added), run));
  const stored = { ...decision, effects, record: recordWith(outgoing) };
  if (!decision.remove && !outgoing.isDeleted) return stored;
  if (isPending(outgoing)) return retained(stored, nowMs);
  return record.object.metadata.finalizers?.length ? stored : { ...stored, remove: true, fact: 'deleted' };
}

/** An invalid message is a fault of the machine, so it is not thrown as a refusal. */
function messagesIn({ effects }: Decision, sender: ActorId): NewMessage[] {
  try {
    const sent = effects.filter(({ type }) => type === SEND).map(({ params }) => messageOf(params, sender));
    if (sent.length > 0) checkMessagesFit(sent);
    return sent;
  } catch (cause) {
    throw new Error((cause as Error).message, { cause });
  }
}

function checkRoom(outgoing: Outgoing, headroom: number): void {
  if (fits(outgoing, headroom)) return;
  throw new TroupeError(
    'TOO_MANY_REQUESTS',
    `the actor's outbox is full (${OUTBOX_LIMITS}); try again later`,
    {
      details: { retryAfterSeconds: 1 },
    },
  );
}

/** Keeps a deleted object, without timers, as a finalizer would. */
function retained(decision: Decision, nowMs: number): Decision {
  const { object: given, actor } = decision.record!;
  const object = { ...given, metadata: { deletionTimestamp: timestamp(nowMs), ...given.metadata } };
  const outgoing: Outgoing = { ...actor.outgoing!, isDeleted: true };
  return {
    ...decision,
    record: { object, actor: { ...actor, deadlines: {}, settled: true, outgoing } },
    object: decision.object && object,
    remove: false,
    fact: decision.remove ? 'deleting' : decision.fact,
  };
}

function decideProgress(
  message: ActorMessage,
  loaded: LoadedRecord | undefined,
  context: DecideContext,
): Decision {
  const progress = message.event.progress as Progress;
  const before = loaded?.record.object.metadata.uid === progress.uid ? loaded?.record : undefined;
  const { outgoing, verdicts, failed } = applyProgress(before, progress);
  if (!before || outgoing === before.actor.outgoing) return { ...NO_CHANGE, value: verdicts };
  const actor = { ...before.actor, applied: message.id, user: undefined, traceparent: undefined };
  const record: ActorRecord = { object: before.object, actor };
  if (failed && !callOf(failed.message) && !outgoing?.isDeleted && !progress.isMinimal) {
    try {
      const event = failureEvent(failed.message, failed.refusal);
      const step = decideForUser({ ...message, event, uid: progress.uid }, loaded, context);
      if (step.record)
        return withSends({ ...step, object: undefined, value: verdicts }, outgoing, Infinity, context);
    } catch {
      // A machine that throws on the report must not block its outbox. The dead letter is published anyway.
    }
  }
  return withSends({ ...NO_CHANGE, record, value: verdicts }, outgoing, Infinity, context);
}

function receiverOf(key: string): OutboxFailed['to'] {
  const { plural, namespace, name } = idOfKey(key);
  return { kind: fromToken(plural), namespace, id: idOf({ metadata: { name } }) };
}

function failureEvent(failed: OutgoingMessage, refusal: Status): AnyEventObject {
  const { code, message } = fromStatus(refusal);
  const what =
    'to' in failed
      ? { to: receiverOf(failed.to), event: failed.event }
      : { subject: failed.subject, data: failed.data };
  return { type: OUTBOX_FAILED, ...what, code, message };
}
