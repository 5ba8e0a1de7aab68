// Computes the next record and its effects for one message: an API verb, a deadline or one of the kind's own events.
// Pure, except for the stepper that is passed in. It throws operating errors for the sender, and lets the machine's
// exceptions propagate to supervision.
//
// In a definition, `isHosted` marks a user's kind. In a record, `applied` is the ID of the commit's message.

import type { AnyEventObject } from 'xstate';
import { HEADER } from '../../../messaging/envelope.ts';
import type { ActorId } from '../../../messaging/identity.ts';
import type { Headers } from '../../../messaging/ports.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { fromStatus, TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import { sameJson } from '../../../schemas/same-json.ts';
import type { CommitListener } from '../../resources/definition/admission.ts';
import type { ActorDefinition } from '../../resources/definition/definition.ts';
import { RECONCILE } from '../../resources/definition/observation.ts';
import { resultHeaders } from '../../resources/verbs/result-headers.ts';
import { VERBS, type Verb } from '../../resources/verbs/verb-request.ts';
import type { VerbOutcome } from '../../resources/verbs/verbs.ts';
import { type ActorMessage, usernameOf } from '../../runtime/activation/mailbox.ts';
import {
  type ActorRecord,
  type ActorState,
  fencesAfter,
  splitContext,
  stateOf,
} from '../../runtime/store/record.ts';
import { isClockAhead, localDeadlines } from '../../runtime/timers/clock-skew.ts';
import type { Effect, State, Step, Steps } from '../xstate/step.ts';

export interface LoadedRecord {
  readonly record: ActorRecord;
  readonly revision: number;
}

export interface Decision {
  /** The record to store; undefined when the message changed nothing. */
  readonly record: ActorRecord | undefined;
  /** True if the record must be deleted instead of stored. */
  readonly remove: boolean;
  readonly effects: readonly Effect[];
  /** The object to reply with, if the request returns one. */
  readonly object: KubeObject | undefined;
  readonly value: unknown;
  readonly headers?: Headers;
  readonly afterCommit?: readonly CommitListener[];
  /** The lifecycle fact that the kernel publishes for this change. */
  readonly fact?: 'created' | 'changed' | 'deleting' | 'deleted';
}

export interface DecideContext {
  readonly id: ActorId;
  readonly definition: ActorDefinition;
  readonly stepper: Steps;
  readonly nowMs: number;
}

/** The event that loads an inactive actor, so that it requests its state's effects again. */
export const WAKE = 'record.loaded';

/** Kernel event: a stored deadline is due. */
export const DEADLINE = 'kernel.deadline';

/** Kernel event: an effect threw. Machines receive it without decoding. */
export const EFFECT_FAILED = 'effect.failed';
/** Kernel event: an actor owned by this one was quarantined. Machines receive it without decoding. */
export const CHILD_QUARANTINED = 'child.quarantined';

/** Kernel event: the API rejected a request before it reached the actor. The actor makes that rejection final. */
export const REFUSED = 'kernel.refused';

const KERNEL_EVENTS: ReadonlySet<string> = new Set([EFFECT_FAILED, CHILD_QUARANTINED]);

const FACTS = {
  'object.created': 'created',
  'object.changed': 'changed',
  'object.statusChanged': 'changed',
  'object.deleted': 'deleting',
} as const;

/** The kernel effect that publishes a fact. */
export function factEffect(fact: string): Effect {
  return { type: 'announce', params: { fact } };
}

const VERB_EVENTS: ReadonlyMap<string, Verb> = new Map(VERBS.map((verb) => [`object.${verb}`, verb]));

export function isVerb(event: AnyEventObject): boolean {
  return VERB_EVENTS.has(event.type);
}

/** True for a write verb, or an event that a client or another actor sent to a user's actor. */
export function isRequest(
  { event, from, identity, isObserved }: ActorMessage,
  { isHosted }: ActorDefinition,
): boolean {
  return identity !== undefined || isVerb(event) || (isHosted === true && from !== undefined && !isObserved);
}

export function verbOf(event: AnyEventObject): Verb | undefined {
  return VERB_EVENTS.get(event.type);
}

/** Decides on any message except a write verb. */
export function decide(
  message: ActorMessage,
  loaded: LoadedRecord | undefined,
  context: DecideContext,
): Decision {
  if (message.event.type === RECONCILE) return noChange(undefined);
  // Ignore the result of an effect of an earlier object with this name.
  if (message.uid !== undefined && message.uid !== loaded?.record.object.metadata.uid)
    return noChange({ accepted: false });
  if (message.signal?.aborted) return noChange({ accepted: false });
  if (message.event.type === REFUSED) throw fromStatus(message.event.status ?? {});
  if (!loaded) {
    const { replyIfMissing } = context.definition;
    if (!replyIfMissing) throw notFound(context.id);
    return {
      record: undefined,
      remove: false,
      effects: [],
      object: undefined,
      value: replyIfMissing(message.event),
    };
  }
  const quarantine = loaded.record.actor.quarantine;
  if (quarantine)
    throw new TroupeError(
      'QUARANTINED',
      `the actor has been quarantined since ${quarantine.since}: ${quarantine.message}`,
    );
  if (message.event.type === WAKE) return noChange(undefined);
  if (message.event.type === DEADLINE) return decideDeadline(message, loaded, context);
  const { isHosted } = context.definition;
  if (message.isObserved && message.event.digest && message.event.digest === loaded.record.actor.observed)
    return noChange(undefined);
  // Only the result of the actor's own effect carries a uid.
  const internal =
    message.isObserved || (isHosted && message.uid !== undefined) || KERNEL_EVENTS.has(message.event.type);
  const event = internal ? message.event : context.definition.decodeEvent(message.event);
  const state = stateOf(loaded.record, context.definition);
  const step = context.stepper.step(state, event, context.nowMs);
  if (isHosted) return userDecision(loaded.record, step, message, context);
  if (message.isObserved && isSameState(state, step))
    return { ...noChange(undefined), effects: step.effects };
  const value = context.definition.reply?.(event, loaded.record, step.context) ?? { accepted: step.changed };
  if (!step.changed) return noChange(value);
  return { ...decisionFromStep(loaded.record, step, message, context), object: undefined, value };
}

/** A user's actor answers each event with its object. */
function userDecision(
  before: ActorRecord,
  step: Step,
  message: ActorMessage,
  context: DecideContext,
): Decision {
  if (step.changed)
    return {
      ...decisionFromStep(before, step, message, context),
      headers: { [HEADER.result]: 'configured' },
    };
  if (message.options?.mustHandle) {
    const { kind, metadata } = before.object;
    throw new TroupeError(
      'CONFLICT',
      `${kind} "${metadata.name}" does not handle "${message.event.type}" in state ${JSON.stringify(step.value)}`,
    );
  }
  return { ...noChange(undefined), object: before.object, headers: { [HEADER.result]: 'unchanged' } };
}

/** A commit triggers the next reconcile, so a reconcile that changes nothing must not commit. */
function isSameState(before: State, step: Step): boolean {
  if (step.arm.size > 0) return false;
  return !step.changed || (sameJson(before.value, step.value) && sameJson(before.context, step.context));
}

function noChange(value: unknown): Decision {
  return { record: undefined, remove: false, effects: [], object: undefined, value };
}

/** Decides on a write verb that has passed admission. */
export function decideVerb(
  outcome: VerbOutcome,
  message: ActorMessage,
  loaded: LoadedRecord | undefined,
  context: DecideContext,
): Decision {
  const headers = resultHeaders(outcome);
  const { object } = outcome;
  const isDeleting = object.metadata.deletionTimestamp !== undefined;
  if (
    loaded?.record.actor.quarantine &&
    isDeleting &&
    (message.event.type === 'object.delete' || outcome.event)
  ) {
    return { ...deleteQuarantined(object, loaded.record, message), headers };
  }
  if (outcome.event === undefined) return { ...noChange(undefined), object, headers };
  const settled =
    outcome.event === 'object.created'
      ? decideCreate(object, message, context)
      : decideUpdate(object, outcome.event, loaded!.record, message, context);
  // The machine can restore what the write removed, such as its own finalizer or taint.
  if (loaded && sameJson(loaded.record.object, settled.object)) headers[HEADER.result] = 'unchanged';
  return { headers, ...settled, fact: settled.remove ? 'deleted' : FACTS[outcome.event] };
}

/** Deletes a quarantined object without running its faulty machine. Only finalizers can block the deletion. */
function deleteQuarantined(object: KubeObject, before: ActorRecord, message: ActorMessage): Decision {
  const remove = (object.metadata.finalizers?.length ?? 0) === 0;
  const actor = {
    ...before.actor,
    applied: message.id,
    user: usernameOf(message),
    ...fencesOf(before.actor, message),
  };
  const fact = remove ? 'deleted' : 'deleting';
  return { ...noChange(undefined), record: { object, actor }, remove, object, fact };
}

function decideCreate(object: KubeObject, message: ActorMessage, context: DecideContext): Decision {
  const { stepper, definition } = context;
  const input = definition.isPlain ? (object.spec ?? {}) : { object };
  const first = stepper.start(input, context.nowMs, definition.isHosted ? idOf(object) : undefined);
  if (!stepper.handles('object.created')) return decisionFromStep(undefined, first, message, context, object);
  const step = stepper.step(first, { type: 'object.created' }, context.nowMs);
  return decisionFromStep(
    undefined,
    step.changed ? mergeSteps(first, step) : first,
    message,
    context,
    object,
  );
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

function decideDeadline(message: ActorMessage, loaded: LoadedRecord, context: DecideContext): Decision {
  const { actor, object } = loaded.record;
  if (isClockAhead(actor.storedAt, context.nowMs)) {
    // Convert the deadlines to this host's clock before any of them fires.
    const deadlines = localDeadlines(actor, context.nowMs);
    const rebased = { ...actor, deadlines, storedAt: context.nowMs, applied: message.id, user: undefined };
    return { ...noChange({ accepted: true }), record: { object, actor: rebased } };
  }
  const { deadlines } = actor;
  const id = String(message.event.deadline);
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
  context: DecideContext,
  written = before?.object,
): Decision {
  const { isHosted, isPlain } = context.definition;
  const { object: given, context: own } = isPlain
    ? { object: written!, context: step.context }
    : splitContext(step);
  const deadlines = { ...(before && localDeadlines(before.actor, context.nowMs)) };
  for (const id of step.disarm) delete deadlines[id];
  for (const [id, delayMs] of step.arm) deadlines[id] = context.nowMs + delayMs;
  const status =
    context.definition.status?.({
      value: step.value,
      context: step.context,
      object: given,
      machine: step.machine,
    }) ?? given.status;
  const object = status === undefined ? given : { ...given, status };
  const finalizers = object.metadata.finalizers?.length ?? 0;
  const record: ActorRecord = {
    object,
    actor: {
      value: step.value,
      context: own,
      deadlines,
      ...(Object.keys(deadlines).length > 0 && { storedAt: context.nowMs }),
      settled: step.settled,
      ...(isHosted && userState(before, step, message)),
      createdBy: before?.actor.createdBy ?? message.id,
      applied: message.id,
      user: usernameOf(message),
      ...fencesOf(before?.actor, message),
    },
  };
  // A user's object outlives a final state, and can be deleted without reaching one.
  const isDeleted = object.metadata.deletionTimestamp !== undefined;
  const isFinished = isHosted ? isDeleted && (step.done || !record.actor.isCleaningUp) : step.done;
  const remove = isFinished && finalizers === 0 && before !== undefined;
  const fact = remove ? 'deleted' : undefined;
  return { record, remove, fact, effects: step.effects, object, value: undefined };
}

function userState(
  before: ActorRecord | undefined,
  step: Step,
  { event, isObserved }: ActorMessage,
): Partial<ActorState> {
  const isSame = sameJson(before?.actor.value, step.value);
  const observed = isObserved ? event.digest : isSame ? before?.actor.observed : undefined;
  return {
    machine: step.machine,
    observed,
    isCleaningUp: (event.type === 'object.delete' && !isSame) || before?.actor.isCleaningUp,
  };
}

/** The senders' fences after this message, which are used to reject late messages. */
function fencesOf(before: ActorState | undefined, { from, fence }: ActorMessage): Pick<ActorState, 'fences'> {
  const isFenced = from !== undefined && fence !== undefined;
  const fences = isFenced ? fencesAfter(before, from, fence) : before?.fences;
  return fences ? { fences } : {};
}
