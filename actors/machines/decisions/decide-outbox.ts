// The outbox's part in the decisions of a user's actor: it stores the messages that a step sends in that step's commit,
// records the progress of their delivery, and keeps the record of a deleted object until they are delivered. Pure.
import type { AnyEventObject } from 'xstate';
import { type ActorId, fromToken, idOfKey } from '../../../messaging/identity.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { withValues } from '../../../schemas/custom/tagged-values.ts';
import { fromStatus, hasCode, type Status, TroupeError } from '../../../schemas/errors.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import { timestamp } from '../../../schemas/time.ts';
import {
  type ActorMessage,
  DELETE,
  type Decision,
  isPending,
  type LoadedRecord,
  type NewMessage,
  type OutboxMessage,
  PROGRESS,
  type StoredOutbox,
  UPGRADE,
} from '../../runtime/index.ts';
import type { OutboxFailed } from '../definition/outbox-protocol.ts';
import { resultOfAsk } from '../outbox/ask-commits.ts';
import { applyProgress, type Progress } from '../outbox/progress.ts';
import { isRunActive, slotsAfter, withMovedSlots } from '../outbox/runs.ts';
import { outboxMessageOf } from '../outbox/targets.ts';
import { outboxOf, stateOf, withOutbox } from '../record/stored-machine.ts';
import {
  ACTOR_HEADROOM,
  bytesOf,
  callOf,
  checkMessagesFit,
  fits,
  OUTBOX_LIMITS,
  withCallsOf,
  withMessages,
} from '../record/stored-outbox.ts';
import { localEffect, SEND } from '../xstate/protocol.ts';
import { withSlots } from '../xstate/slots.ts';
import { type DecideContext, noChange } from './decide.ts';

/** The event by which a machine learns that a message of `sendTo` or `publish` was refused or is undeliverable. */
const OUTBOX_FAILED = 'outbox.failed';

/** A larger step gets a commit of its own, so that a size limit cannot keep the outbox from storing the reply. */
const MAX_SHARED_BYTES = 256 * 1024;

/** An event that would create the next actor is retried, unless two deleted actors could wait for each other. */
export function deletedError(
  { options }: ActorMessage,
  { messages }: StoredOutbox,
  { id, definition }: DecideContext,
): TroupeError {
  if (!definition.initialSpec || (options?.isSenderDeleted && messages)) return notFound(id);
  const text = `${definition.kind.kind} "${id.name}" is being deleted, and its outbox is not empty yet`;
  return new TroupeError('UNAVAILABLE', text);
}

/** Moves the messages that a decision sends into its record. Errors: `TOO_MANY_REQUESTS`. */
export function withSentMessages(
  decision: Decision,
  message: ActorMessage,
  loaded: LoadedRecord | undefined,
  context: DecideContext,
  traceparent?: string,
): Decision {
  if (!decision.record || message.event.type === PROGRESS) return decision;
  let before = outboxOf(loaded?.record);
  if (message.event.type === UPGRADE && before?.slots)
    before = withMovedSlots(
      before,
      context.stepper.resume(stateOf(decision.record, context.definition)).effects,
    );
  return withSends(message.id, decision, before, headroomFor(message), context, traceparent);
}

/** The result of an effect has no sender that could retry it, so only the size of a record limits what it sends. */
function headroomFor({ origin, event }: ActorMessage): number {
  if (origin.type === 'result') return Number.POSITIVE_INFINITY;
  return origin.type === 'report' || origin.type === 'outbox' || event.type === DELETE ? ACTOR_HEADROOM : 1;
}

function withSends(
  messageId: string,
  decision: Decision,
  before: StoredOutbox | undefined,
  headroom: number,
  { id, nowMs }: DecideContext,
  traceparent?: string,
): Decision {
  const sent = messagesIn(decision, id).map((one) => ('to' in one ? { ...one, traceparent } : one));
  const record = decision.record!;
  const effects = withSlots(decision.effects.filter(({ type }) => type !== SEND));
  const slots = slotsAfter(before?.slots, effects, messageId);
  if (sent.length === 0 && !before && !slots) return decision;
  const added = { sequence: 0, ...(sent.length > 0 ? withMessages(before, sent) : before), slots };
  if (sent.length > 0) checkRoom(added, headroom);
  const outbox = withCallsOf(added, (run) => isRunActive(withOutbox(record, added), run));
  const stored = { ...decision, effects, record: withOutbox(record, outbox) };
  if (!decision.remove && !outbox.isDeleted) return stored;
  if (isPending(outbox)) return retained(stored, nowMs);
  return record.object.metadata.finalizers?.length ? stored : { ...stored, remove: true, fact: 'deleted' };
}

/** An invalid message is a fault of the machine, so it is not thrown as a refusal. */
function messagesIn({ effects }: Decision, sender: ActorId): NewMessage[] {
  try {
    const sent = effects
      .filter(({ type }) => type === SEND)
      .map(({ params }) => outboxMessageOf(params, sender));
    if (sent.length > 0) checkMessagesFit(sent);
    return sent;
  } catch (cause) {
    throw new Error((cause as Error).message, { cause });
  }
}

function checkRoom(outbox: StoredOutbox, headroom: number): void {
  if (fits(outbox, headroom)) return;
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
  const outbox: StoredOutbox = { ...outboxOf(decision.record)!, isDeleted: true };
  return {
    ...decision,
    record: withOutbox({ object, actor: { ...actor, deadlines: {}, settled: true } }, outbox),
    object: decision.object && object,
    remove: false,
    fact: decision.remove ? 'deleting' : decision.fact,
  };
}

/** `decide` passes a failure, or the reply to an `askActor`, on to the machine. */
export function decideProgress(
  message: ActorMessage,
  loaded: LoadedRecord | undefined,
  context: DecideContext,
  decide: (outcome: ActorMessage) => Decision,
): Decision {
  const progress = message.event.progress as Progress;
  const before = loaded?.record.object.metadata.uid === progress.uid ? loaded?.record : undefined;
  const { outbox, verdicts, answered, failed } = applyProgress(before, progress);
  if (!before || outbox === outboxOf(before)) return { ...noChange(), value: verdicts };
  const record = before;
  const mayStep = !outbox?.isDeleted && !progress.isMinimal;
  const result =
    answered && !failed && mayStep && resultOfAsk(before, answered, context.definition, message.id);
  if (result) {
    try {
      const step = decide({ ...message, event: result, origin: { type: 'report', uid: progress.uid } });
      if (step.record && bytesOf(step.record) <= Math.min(progress.maxRecordBytes, MAX_SHARED_BYTES))
        return withSends(
          message.id,
          { ...step, object: undefined, value: verdicts },
          outbox,
          ACTOR_HEADROOM,
          context,
        );
    } catch {
      // The invocation reports its result after this commit, and the error then recurs.
    }
  }
  if (failed && !callOf(failed.message) && mayStep) {
    try {
      const event = failureEvent(failed.message, failed.refusal);
      const step = decide({ ...message, event, origin: { type: 'result', uid: progress.uid } });
      if (step.record)
        return withSends(
          message.id,
          { ...step, object: undefined, value: verdicts },
          outbox,
          Infinity,
          context,
        );
    } catch (error) {
      // The machine cannot take an event now, and the progress is repeated.
      if (hasCode(error, 'UNAVAILABLE')) throw error;
      // A machine that throws on the report must not block its outbox. The dead letter is stored anyway.
      const effects = [localEffect((runtime) => runtime.run(OUTBOX_FAILED, () => Promise.reject(error)))];
      return withSends(
        message.id,
        { ...noChange(), record, effects, value: verdicts },
        outbox,
        Infinity,
        context,
      );
    }
  }
  return withSends(message.id, { ...noChange(), record, value: verdicts }, outbox, Infinity, context);
}

function receiverOf(key: string): OutboxFailed['to'] {
  const { plural, namespace, name } = idOfKey(key);
  return { kind: fromToken(plural), namespace, id: idOf({ metadata: { name } }) };
}

function failureEvent(failed: OutboxMessage, refusal: Status): AnyEventObject {
  const { code, message } = fromStatus(refusal);
  const what =
    'to' in failed
      ? { to: receiverOf(failed.to), event: withValues(failed.event) }
      : { subject: failed.subject, data: failed.data };
  return { type: OUTBOX_FAILED, ...what, code, message };
}
