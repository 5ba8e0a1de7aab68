// The decisions that all machines share: on an event, on a deadline, and on a write of the object. Each computes the
// next record and its effects. Pure, except for the stepper that is passed in. It throws operating errors for the
// sender, and lets the machine's exceptions propagate to the runtime.
import type { AnyEventObject } from 'xstate';
import { HEADER } from '../../../messaging/envelope.ts';
import type { ActorId } from '../../../messaging/identity.ts';
import type { Headers } from '../../../messaging/ports.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { fromStatus, type Status, TroupeError } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import {
  type ActorEffect,
  type ActorHandle,
  type ActorMessage,
  type ActorRecord,
  type ActorState,
  type Behavior,
  DELETE,
  type Decider,
  type Decision,
  EFFECT_FAILED,
  isClockAhead,
  type LoadedRecord,
  localDeadlines,
  type Origin,
  REFUSED,
  WAKE,
} from '../../runtime/index.ts';
import type { MachineDefinition } from '../definition/definition.ts';
import { inputOf, splitContext, stateOf } from '../record/stored-machine.ts';
import type { Step, Steps } from '../xstate/step.ts';

/** An admitted write of the object. */
export interface ObjectWrite {
  readonly object: KubeObject;
  /** The event for the machine; undefined if nothing changed. */
  readonly event: 'object.created' | 'object.changed' | 'object.statusChanged' | 'object.deleted' | undefined;
  /** The headers of the reply. */
  readonly headers: Headers;
}

/** A behavior that runs a machine. Its caller admits writes, and turns `attach` into the runtime's. */
export interface MachineBehavior extends Omit<Behavior, 'attach' | 'repeatReply'> {
  attach(actor: ActorHandle): MachineDecider;
  /** Undefined if the reply is the object. */
  repeatReply(request: Pick<ActorMessage, 'event' | 'options'>, record: ActorRecord): unknown;
}

export interface MachineDecider extends Pick<Decider, 'work' | 'fail'> {
  /** Steps the machine. `write` is the result of admission, for a write verb. */
  step(message: ActorMessage, loaded: LoadedRecord | undefined, nowMs: number, write?: ObjectWrite): Decision;
  /** Throws if another release must decide on this write, or on the first message that has got `error`. */
  checkRelease?(message: ActorMessage, error?: unknown): void;
  /** Completes a decision whose object is final. */
  complete?(decision: Decision, message: ActorMessage): Decision;
  /** Returns a promise only if the message needs something from the store first. */
  enrich?(message: ActorMessage): Promise<ActorMessage> | undefined;
  /** Returns a promise if the effect runs on. */
  perform(effect: ActorEffect, stored: LoadedRecord): Promise<void> | undefined;
}

/** What differs between the behaviors. */
export interface StepRules {
  /** True if the event needs no decoding, because it does not come from the bus. */
  isTrusted(origin: Origin): boolean;
  /** Turns the step that an event has caused into the decision and its reply. */
  onEvent(
    step: Step,
    event: AnyEventObject,
    before: ActorRecord,
    message: ActorMessage,
    context: DecideContext,
  ): Decision;
  /** Further fields of the record after a step. */
  fieldsAfter?(step: Step, before: ActorRecord | undefined, message: ActorMessage): Partial<ActorState>;
  /** True if only finalizers keep the record. */
  isFinished(step: Step, record: ActorRecord): boolean;
}

export interface DecideContext {
  readonly id: ActorId;
  readonly definition: MachineDefinition;
  readonly stepper: Steps;
  readonly rules: StepRules;
  readonly nowMs: number;
}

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

/** Decides on any message except a write verb. */
export function decideEvent(
  message: ActorMessage,
  loaded: LoadedRecord | undefined,
  context: DecideContext,
): Decision {
  const { origin, event: given } = message;
  const { definition, stepper, rules } = context;
  if (given.type === RECONCILE) return noChange();
  // Ignore the work of an earlier object with this name, and the result for a state that was left.
  if ('uid' in origin && origin.uid !== loaded?.record.object.metadata.uid)
    return noChange({ accepted: false });
  if (origin.type === 'result' && origin.signal?.aborted) return noChange({ accepted: false });
  if (given.type === REFUSED) throw fromStatus((given.status ?? {}) as Status);
  if (!loaded) {
    if (!definition.replyIfMissing) throw notFound(context.id);
    return noChange(definition.replyIfMissing(given));
  }
  const { record } = loaded;
  const { quarantine, observed } = record.actor;
  if (quarantine)
    throw new TroupeError(
      'QUARANTINED',
      `the actor has been quarantined since ${quarantine.since}: ${quarantine.message}`,
    );
  if (given.type === WAKE) return noChange();
  if (origin.type === 'timer') return decideDeadline(origin.deadline, message, record, context);
  if (origin.type === 'observation' && given.digest && given.digest === observed) return noChange();
  const isTrusted =
    rules.isTrusted(origin) || given.type === EFFECT_FAILED || given.type === CHILD_QUARANTINED;
  const event = isTrusted ? given : definition.decodeEvent(given);
  return rules.onEvent(
    stepper.step(stateOf(record, definition), event, context.nowMs),
    event,
    record,
    message,
    context,
  );
}

export function decideWrite(
  { object, event, headers }: ObjectWrite,
  message: ActorMessage,
  loaded: LoadedRecord | undefined,
  context: DecideContext,
): Decision {
  const isDeleting = object.metadata.deletionTimestamp !== undefined;
  if (loaded?.record.actor.quarantine && isDeleting && (message.event.type === DELETE || event))
    return { ...deleteQuarantined(object, loaded.record), headers };
  if (event === undefined) return { ...noChange(), object, headers };
  const settled =
    event === 'object.created'
      ? decideCreate(object, message, context)
      : decideUpdate(object, event, loaded!.record, message, context);
  // The machine can restore what the write removed, such as its own finalizer or taint.
  const isUnchanged = loaded && sameJson(loaded.record.object, settled.object);
  const fact = settled.remove ? 'deleted' : FACTS[event];
  return { headers: isUnchanged ? { ...headers, [HEADER.result]: 'unchanged' } : headers, ...settled, fact };
}

/** Deletes a quarantined object without running its faulty machine. Only finalizers can block the deletion. */
function deleteQuarantined(object: KubeObject, { actor }: ActorRecord): Decision {
  const remove = (object.metadata.finalizers?.length ?? 0) === 0;
  return { ...noChange(), record: { object, actor }, remove, object, fact: remove ? 'deleted' : 'deleting' };
}

function decideCreate(object: KubeObject, message: ActorMessage, context: DecideContext): Decision {
  const { stepper, definition, nowMs } = context;
  const first = stepper.start(inputOf(object, definition), nowMs, idOf(object));
  const second = stepper.handles('object.created')
    ? stepper.step(first, { type: 'object.created' }, nowMs)
    : undefined;
  const step = second?.changed ? mergeSteps(first, second) : first;
  return decisionFromStep(undefined, step, message, context, object);
}

/** Merges two steps into one decision, so the intermediate state is never stored. */
function mergeSteps(first: Step, second: Step): Step {
  const arm = new Map(first.arm);
  for (const id of second.disarm) arm.delete(id);
  for (const [id, delay] of second.arm) arm.set(id, delay);
  return { ...second, changed: true, effects: [...first.effects, ...second.effects], arm };
}

function decideUpdate(
  object: KubeObject,
  type: string,
  before: ActorRecord,
  message: ActorMessage,
  context: DecideContext,
): Decision {
  const state = stateOf({ ...before, object }, context.definition);
  const step = context.stepper.step(state, { type }, context.nowMs);
  if (!before.actor.quarantine) return decisionFromStep(before, step, message, context, object);
  // Leaving quarantine: the deadlines were dropped and no effects have run since, so request both again.
  return decisionFromStep(before, mergeSteps(context.stepper.resume(step), step), message, context, object);
}

function decideDeadline(
  id: string,
  message: ActorMessage,
  { actor, object }: ActorRecord,
  context: DecideContext,
): Decision {
  if (isClockAhead(actor.storedAt, context.nowMs)) {
    // Convert the deadlines to this host's clock before any of them fires.
    const deadlines = localDeadlines(actor, context.nowMs);
    const rebased = { ...actor, deadlines, storedAt: context.nowMs };
    return { ...noChange({ accepted: true }), record: { object, actor: rebased } };
  }
  const { deadlines } = actor;
  const at = Object.hasOwn(deadlines, id) ? deadlines[id] : undefined;
  if (at === undefined || at > context.nowMs) return noChange({ accepted: false });
  const { [id]: _fired, ...rest } = deadlines;
  const before = { object, actor: { ...actor, deadlines: rest } };
  const step = context.stepper.step(stateOf(before, context.definition), { type: id }, context.nowMs);
  return {
    ...decisionFromStep(before, { ...step, changed: true }, message, context),
    object: undefined,
    value: { accepted: true },
  };
}

/** Builds the record after a step: the context, deadlines as absolute times, and the recomputed status. */
export function decisionFromStep(
  before: ActorRecord | undefined,
  step: Step,
  message: ActorMessage,
  { definition, rules, nowMs }: DecideContext,
  written = before?.object,
): Decision {
  const { object: given, context } = splitContext(step, written!, definition);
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
