// The decisions that all machines share: on a deadline, on a write of the object, and after a step. Each computes the
// next record and its effects. Pure, except for the stepper that is passed in. It throws operating errors for the
// sender, and lets the machine's exceptions propagate to the runtime.
import type { AnyEventObject } from 'xstate';
import { HEADER } from '../../../messaging/envelope.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { fromStatus, type Status, TroupeError } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import {
  type ActorRecord,
  DELETE,
  type Decision,
  EFFECT_FAILED,
  isClockAhead,
  localDeadlines,
  REFUSED,
  WAKE,
} from '../../runtime/index.ts';
import { withFields } from '../record/stored-machine.ts';
import type { Step } from '../xstate/step.ts';
import { asCaller } from '../xstate/step-caller.ts';
import type { Commit, ObjectWrite, Turn } from './turn.ts';

/** Asks an actor to compare itself with the objects that it depends on. One with nothing to do ignores it. */
export const RECONCILE = 'actor.reconcile';

/** An actor owned by this one was quarantined. Machines receive it without decoding. */
export const CHILD_QUARANTINED = 'child.quarantined';

const FACTS = {
  'object.created': 'created',
  'object.changed': 'changed',
  'object.statusChanged': 'changed',
  'object.deleted': 'deleting',
} as const;

export function noChange(value?: unknown): Decision {
  return { record: undefined, remove: false, effects: [], object: undefined, value };
}

/** The decision to store a record without a step of the machine. */
export function storing(record: ActorRecord): Commit {
  return { ...noChange(), record };
}

/** Undefined if the actor exists and its machine must get the message. Errors: `NOT_FOUND`, `QUARANTINED`. */
export function decideSkipped({
  message: { origin, event },
  before,
  definition,
  actor,
}: Turn): Decision | undefined {
  if (event.type === RECONCILE) return noChange();
  // Ignore the work of an earlier object with this name, and the result for a state that was left.
  if ('uid' in origin && origin.uid !== before?.object.metadata.uid) return noChange({ accepted: false });
  if (origin.type === 'result' && origin.signal?.aborted) return noChange({ accepted: false });
  if (event.type === REFUSED) throw fromStatus((event.status ?? {}) as Status);
  if (!before) {
    if (!definition.replyIfMissing) throw notFound(actor.id);
    return noChange(definition.replyIfMissing(event));
  }
  if (before.actor.quarantine) {
    const { since, message } = before.actor.quarantine;
    throw new TroupeError('QUARANTINED', `the actor has been quarantined since ${since}: ${message}`);
  }
  return event.type === WAKE ? noChange() : undefined;
}

/** The message's event as the kind's schema decodes it. Errors: `BAD_REQUEST`, `INVALID`. */
export function decodedEvent({ message: { event }, definition }: Turn): AnyEventObject {
  return event.type === EFFECT_FAILED || event.type === CHILD_QUARANTINED
    ? event
    : definition.decodeEvent(event);
}

export function stepOn(turn: Turn, record: ActorRecord, event: AnyEventObject): Step {
  const { rules, nowMs, cause, message } = turn;
  const state = rules.layout.stateOf(record);
  const caller = (cause ?? message.options)?.caller;
  if (caller === undefined) return rules.stepper.step(state, event, nowMs, turn);
  return asCaller(caller, () => rules.stepper.step(state, event, nowMs, turn));
}

export function decideWrite(turn: Turn, { object, event, headers }: ObjectWrite): Decision {
  const { message, before } = turn;
  const isDeleting = object.metadata.deletionTimestamp !== undefined;
  if (before?.actor.quarantine && isDeleting && (message.event.type === DELETE || event))
    return { ...deleteQuarantined(object, before), headers };
  if (event === undefined) return { ...noChange(), object, headers };
  const step = before ? updateStep(turn, { ...before, object }, event) : creationStep(turn, object);
  const settled = decisionFromStep(turn, step, before, object);
  // The machine can restore what the write removed, such as its own finalizer or taint.
  const isUnchanged = before && sameJson(before.object, settled.object);
  const fact = settled.remove ? 'deleted' : FACTS[event];
  return { headers: isUnchanged ? { ...headers, [HEADER.result]: 'unchanged' } : headers, ...settled, fact };
}

/** Deletes a quarantined object without running its faulty machine. Only finalizers can block the deletion. */
function deleteQuarantined(object: KubeObject, { actor }: ActorRecord): Decision {
  const remove = (object.metadata.finalizers?.length ?? 0) === 0;
  return { ...storing({ object, actor }), remove, object, fact: remove ? 'deleted' : 'deleting' };
}

function creationStep(turn: Turn, object: KubeObject): Step {
  const { stepper, layout } = turn.rules;
  const first = stepper.start(layout.inputOf(object), turn.nowMs, idOf(object), turn);
  const second = stepper.handles('object.created')
    ? stepper.step(first, { type: 'object.created' }, turn.nowMs, turn)
    : undefined;
  return second?.changed ? mergeSteps(first, second) : first;
}

/** Merges two steps into one decision, so the intermediate state is never stored. */
function mergeSteps(first: Step, second: Step): Step {
  const arm = new Map(first.arm);
  for (const id of second.disarm) arm.delete(id);
  for (const [id, delay] of second.arm) arm.set(id, delay);
  return { ...second, changed: true, effects: [...first.effects, ...second.effects], arm };
}

function updateStep(turn: Turn, written: ActorRecord, type: string): Step {
  const step = stepOn(turn, written, { type });
  // Leaving quarantine: the deadlines were dropped and no effects have run since, so request both again.
  return written.actor.quarantine ? mergeSteps(turn.rules.stepper.resume(step), step) : step;
}

export function decideDeadline(turn: Turn, before: ActorRecord, id: string): Decision {
  const { nowMs } = turn;
  const { deadlines, storedAt } = before.actor;
  if (isClockAhead(storedAt, nowMs)) {
    // Convert the deadlines to this host's clock before any of them fires.
    return accepted(storing(withFields(recommitted(before, nowMs), { storedAt: nowMs })));
  }
  if (!Object.hasOwn(deadlines, id) || deadlines[id]! > nowMs) return noChange({ accepted: false });
  const fired = withoutDeadline(before, id);
  return accepted(decisionFromStep(turn, stepOn(turn, fired, { type: id }), fired));
}

/** The reply to a timer that has fired. */
export function accepted(decision: Decision): Decision {
  return { ...decision, object: undefined, value: { accepted: true } };
}

export function withoutDeadline(record: ActorRecord, id: string): ActorRecord {
  const { [id]: _fired, ...deadlines } = record.actor.deadlines;
  return withFields(record, { deadlines });
}

/** Builds the record after a step: the context, deadlines as absolute times, and the recomputed status. */
export function decisionFromStep(
  turn: Turn,
  step: Step,
  before = turn.before,
  written = before?.object,
): Commit {
  const { message, definition, rules, nowMs } = turn;
  const { object: given, context } = rules.layout.split(step, written!);
  const deadlines = {
    ...(before?.actor.storedAt ? localDeadlines(before.actor, nowMs) : before?.actor.deadlines),
  };
  for (const id of step.disarm) delete deadlines[id];
  for (const [id, delayMs] of step.arm) deadlines[id] = nowMs + delayMs;
  const { value, machine } = step;
  const status =
    definition.status?.({ value, context: step.context, object: given, machine }) ?? given.status;
  const object = status === undefined ? given : { ...given, status };
  const record: ActorRecord = {
    object,
    actor: {
      value,
      context,
      deadlines,
      ...(Object.keys(deadlines).length > 0 && { storedAt: nowMs }),
      settled: step.settled,
      ...rules.fieldsAfter?.(step, before, message),
      createdBy: before?.actor.createdBy ?? message.id,
      // The runtime stamps these three. Naming them here fixes their place in the stored JSON.
      applied: '',
      user: undefined,
      fences: undefined,
    },
  };
  const remove =
    rules.isFinished(step, record) && !object.metadata.finalizers?.length && before !== undefined;
  return {
    record,
    remove,
    fact: remove ? 'deleted' : undefined,
    effects: step.effects,
    object,
    value: undefined,
  };
}

/** The same state, to be stored again at this time. */
export function recommitted({ object, actor }: ActorRecord, nowMs: number): ActorRecord {
  return { object, actor: { ...actor, deadlines: localDeadlines(actor, nowMs) } };
}
