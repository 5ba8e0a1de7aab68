// The steps of a user's machine on an event and on a timer. pipeline.ts selects one. Pure.

import type { AnyEventObject } from 'xstate';
import { HEADER } from '../../../messaging/envelope.ts';
import { RESERVED_EVENT } from '../../../messaging/user-event.ts';
import { withDeletionTimestamp } from '../../../schemas/deletion.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import {
  type ActorEvent,
  type ActorMessage,
  type ActorRecord,
  DEADLINE,
  DELETE,
  type Decision,
  isClockAhead,
  UPGRADE,
} from '../../runtime/index.ts';
import type { DurableOwner } from '../definition/definition.ts';
import { unknownMethodAdvice } from '../handlers/unknown-method.ts';
import { dueExpiry, isExpiry, isKernelTimer, mayExpire, scheduledEvent } from '../lifecycle/kernel-timers.ts';
import { isOutdated } from '../lifecycle/release.ts';
import { hasOption, IS_OLDEST, RECALL } from '../record/stored-deferred.ts';
import { memberChangeOf } from '../record/stored-members.ts';
import { checkUnhandled } from '../releases/mixed-steps.ts';
import { visitsAfter } from '../visits/visits.ts';
import { isFinalState } from '../xstate/declarations.ts';
import type { Step } from '../xstate/step.ts';
import {
  accepted,
  decideDeadline,
  decideWrite,
  decisionFromStep,
  decodedEvent,
  noChange,
  stepOn,
  storing,
  withoutDeadline,
} from './decide.ts';
import { decideRecall } from './decide-deferred.ts';
import { isQuery } from './replies.ts';
import type { DurableTurn, StepRules } from './turn.ts';

export const DURABLE_RULES: Omit<StepRules, 'stepper' | 'layout'> = {
  fieldsAfter(step, before, { event, origin, options }) {
    const isSame = sameJson(before?.actor.value, step.value);
    const kept = isSame ? before?.actor.observed : undefined;
    return {
      machine: step.machine,
      deferred: before?.actor.deferred,
      visits: (options?.until ?? before?.actor.visits) ? visitsAfter(step, before, options) : undefined,
      observed: origin.type === 'observation' ? (event.digest as string | undefined) : kept,
      isCleaningUp: (event.type === DELETE && !isSame) || before?.actor.isCleaningUp,
    };
  },
  /** A user's object outlives a final state, and can be deleted without reaching one. */
  isFinished: ({ done }, { object, actor }) =>
    object.metadata.deletionTimestamp !== undefined && (done || !actor.isCleaningUp),
};

/** True for an event that a client, another actor or a subscription sent to the machine. */
export function isUserEvent({ event, origin: { type } }: ActorMessage): boolean {
  return type !== 'observation' && type !== 'result' && type !== 'report' && !RESERVED_EVENT.test(event.type);
}

/** A user's actor answers each event with its object. Errors: `CONFLICT` for an `ask` that is not handled. */
export function decideEvent(turn: DurableTurn, before: ActorRecord, event: AnyEventObject): Decision {
  const { message, definition } = turn;
  const step = stepOn(turn, before, event);
  if (step.changed) return changedBy(turn, step);
  if (message.options?.mustHandle && !isAnsweredByQuery(turn) && !memberChangeOf(message)) {
    const { kind, metadata } = before.object;
    const what = `"${message.event.type}" in state ${JSON.stringify(step.value)}`;
    const advice = unknownMethodAdvice(definition, message.event.type);
    const text = `${kind} "${metadata.name}" does not handle ${what}${advice}`;
    throw new TroupeError('CONFLICT', text, { details: { isUnhandled: true } });
  }
  if (isUserEvent(message)) checkUnhandled(turn, message, before);
  return { ...noChange(), object: before.object, headers: { [HEADER.result]: 'unchanged' } };
}

/** A deploy can turn a method into a query, which must not consume the sends that actors have stored for it. */
function isAnsweredByQuery({ definition, message: { event, origin, options } }: DurableTurn): boolean {
  const isSend = definition.handlers && origin.type === 'outbox' && options?.wants === 'nothing';
  return !isSend && isQuery(definition, event);
}

function changedBy(turn: DurableTurn, step: Step): Decision {
  return Object.assign(decisionFromStep(turn, step), { headers: { [HEADER.result]: 'configured' } });
}

/** Only a cleanup state takes events. Any other event is retried by its sender, and creates the next actor. */
export function decideWhileTerminating(turn: DurableTurn, before: ActorRecord): Decision {
  const { object, actor } = before;
  if (actor.isCleaningUp && !isFinalState(turn.definition.machine.root, actor.value)) {
    const step = stepOn(turn, before, decodedEvent(turn));
    if (step.changed) return changedBy(turn, step);
  }
  throw new TroupeError(
    'UNAVAILABLE',
    `${object.kind} "${object.metadata.name}" is being deleted, and can be created again when it is gone`,
  );
}

export function decideTimer(turn: DurableTurn, before: ActorRecord, id: string): Decision {
  const { message, definition, nowMs } = turn;
  if (id === RECALL) return decideRecall(turn, before);
  const isDue = before.actor.deadlines[id]! <= nowMs && !isClockAhead(before.actor.storedAt, nowMs);
  if (!isDue || !isKernelTimer(id)) return decideDeadline(turn, before, id);
  const fired = withoutDeadline(before, id);
  if (isExpiry(id)) {
    if (!mayExpire(id, before, definition, turn.actor.key)) return accepted(storing(fired));
    const deletion = { ...turn, before: fired, message: { ...message, event: { type: DELETE } } };
    const object = withDeletionTimestamp(before.object, 0, nowMs);
    return accepted(decideWrite(deletion, { object, event: 'object.deleted', headers: {} }));
  }
  const event = scheduledEvent(id, definition);
  const step = event && stepOn(turn, fired, withDueAt(event, before.actor.deadlines[id]!));
  return accepted(step?.changed ? decisionFromStep(turn, step, fired) : storing(fired));
}

/** The field is not enumerable, so a machine that stores or forwards the event passes on only what it has declared. */
function withDueAt(event: AnyEventObject, value: number): AnyEventObject {
  return 'dueAt' in event ? event : Object.defineProperty({ ...event }, 'dueAt', { value });
}

/** As in xstate, timers with the same time fire in the order in which they were set. */
export function firstOfSameTime(message: ActorMessage, { actor: { deadlines } }: ActorRecord): ActorMessage {
  const { origin } = message;
  if (origin.type !== 'timer' || isKernelTimer(origin.deadline) || origin.deadline === RECALL) return message;
  const first = Object.keys(deadlines).find(
    (id) => deadlines[id] === deadlines[origin.deadline] && !isKernelTimer(id) && id !== RECALL,
  );
  return first === undefined ? message : { ...message, origin: { type: 'timer', deadline: first } };
}

/** See {@link Behavior.dueBefore}. */
export function* eventsDueBefore(
  message: ActorMessage,
  { actor, definition, host }: DurableOwner,
): Iterable<ActorEvent> {
  let { current } = actor;
  if (current && isOutdated(current.record, definition)) {
    yield { type: UPGRADE };
    current = actor.current;
  }
  if (!current || Object.keys(current.record.actor.deadlines).length === 0) return;
  // A new event does not overtake the deferred ones. A recall that fails ends the loop.
  for (
    let revision = 0;
    RECALL in (actor.current?.record.actor.deadlines ?? {}) && revision !== actor.current!.revision;
  ) {
    if (!isUserEvent(message) || hasOption(message, IS_OLDEST)) break;
    revision = actor.current!.revision;
    yield { type: DEADLINE, deadline: RECALL };
  }
  if (!actor.current) return;
  // A message must not reach an actor that is about to be deleted, since its result would be lost.
  const isWrite = isUserEvent(message) || /^object\.(?!delete)/.test(message.event.type);
  const deadline = isWrite && dueExpiry(actor.current.record, host.world.clock.now());
  if (deadline) yield { type: DEADLINE, deadline };
}
