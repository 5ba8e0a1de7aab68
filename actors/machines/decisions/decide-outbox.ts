// The outbox's part in the decisions of a user's actor: it stores the messages that a step sends in that step's commit,
// records the progress of their delivery, and keeps the record of a deleted object until they are delivered. Pure.

import type { AnyEventObject } from 'xstate';
import type { ActorId } from '../../../messaging/identity.ts';
import { withValues } from '../../../schemas/custom/tagged-values.ts';
import { busyError, fromStatus, hasCode, type Status, TroupeError } from '../../../schemas/errors.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import { timestamp } from '../../../schemas/time.ts';
import {
  type ActorRecord,
  ANNOUNCE,
  DELETE,
  type Decision,
  isPending,
  type NewMessage,
  type Origin,
  type OutboxMessage,
  PROGRESS,
  type StoredOutbox,
  UPGRADE,
} from '../../runtime/index.ts';
import { listing } from '../failures/reviews.ts';
import { outlinesFor, RESUME_EFFECTS } from '../lifecycle/upgrade-record.ts';
import { cycleError } from '../outbox/call-cycles.ts';
import {
  callsOfRepeatedHandler,
  isOfFailedWork,
  lateCallsAfter,
  withRestoredCalls,
} from '../outbox/late-calls.ts';
import { applyProgress, type Progress, recordLimitsOn } from '../outbox/progress.ts';
import { ownRefusalMessage, receiverOf } from '../outbox/refusals.ts';
import { isRunActive, slotsAfter, withMovedSlots } from '../outbox/runs.ts';
import { outboxMessageOf } from '../outbox/targets.ts';
import { errorIn, isRefused, type ListedCall } from '../record/applied-calls.ts';
import { withCallsOf } from '../record/stored-calls.ts';
import { RECALL } from '../record/stored-deferred.ts';
import { outboxOf, withOutbox } from '../record/stored-machine.ts';
import {
  ACTOR_HEADROOM,
  bytesOf,
  callId,
  callOf,
  fits,
  isLetter,
  OUTBOX_LIMITS,
  SendBudget,
  withMessages,
} from '../record/stored-outbox.ts';
import { releasesIn } from '../releases/kind-releases.ts';
import { matchEffects } from '../upgrades/match-effects.ts';
import { outlinesOf } from '../upgrades/outline.ts';
import { renamingsOf } from '../upgrades/renamings.ts';
import { LOCAL, localEffect, RESTORE_RUNS, type RestoredRuns, SEND } from '../xstate/protocol.ts';
import { withSlots } from '../xstate/slots.ts';
import type { Effect } from '../xstate/step.ts';
import { noChange, storing } from './decide.ts';
import { resultOfAsk } from './decide-asks.ts';
import { withDroppedEvents } from './decide-deferred.ts';
import { traceOfStep } from './decide-work.ts';
import type { DurableTurn } from './turn.ts';

/** The event by which a machine learns that a message of `sendTo` or `publish` was refused or is undeliverable. */
const OUTBOX_FAILED = 'outbox.failed';

/** A larger step gets a commit of its own, so that a size limit cannot keep the outbox from storing the reply. */
const MAX_SHARED_BYTES = 256 * 1024;

/** The share of the outbox that dead letters may take, so that they leave room for a handler's sends. */
const LETTERS_SHARE = 0.5;

/** An event that would create the next actor is retried, unless its sender and this actor could wait for each other. */
export function deletedError({ message, before, actor: { id }, definition }: DurableTurn): TroupeError {
  if (!definition.initialSpec || (message.options?.isSenderDeleted && outboxOf(before)?.messages))
    return notFound(id);
  if (isBlockedBy(message.from, before)) return notFound(id);
  if (message.options?.refuseIfBusy) return cycleError(String(message.options.refuseIfBusy));
  const text = `${definition.kind.kind} "${id.name}" is being deleted, and its outbox is not empty yet`;
  return new TroupeError('UNAVAILABLE', text);
}

/** True if the outbox is blocked, and has a message for the sender, which may defer it until its own is answered. */
function isBlockedBy(sender: string | undefined, record: DurableTurn['before']): boolean {
  if (!record?.actor.stuck?.some(({ reason }) => reason === 'OutboxBlocked')) return false;
  return outboxOf(record)?.messages?.some((one) => 'to' in one && one.to === sender) ?? false;
}

/** Moves the messages that a decision sends into its record. Errors: `TOO_MANY_REQUESTS`. */
export function withSentMessages(decision: Decision, turn: DurableTurn): Decision {
  const { message } = turn;
  const { record, effects } = decision;
  let outbox = outboxOf(turn.before);
  if (!record || (effects.length === 0 && !outbox) || message.event.type === PROGRESS) return decision;
  if (!outbox && !turn.memory.heldCalls && effects.every(needsNoOutbox)) return decision;
  if (
    message.event.type === UPGRADE &&
    (outbox?.slots || effects.some(({ type }) => type === RESUME_EFFECTS))
  )
    outbox = upgradedOutbox(outbox ?? { sequence: 0 }, decision, turn);
  const restored = effects.find(({ type }) => type === RESTORE_RUNS)?.params as RestoredRuns | undefined;
  if (restored)
    outbox = withRestoredCalls(
      { sequence: 0, ...outbox, slots: restored.slots ?? outbox?.slots },
      restored.calls,
    );
  const repeated = outbox?.lateCalls && turn.definition.handlers && callsOfRepeatedHandler(outbox, record);
  if (repeated) outbox = withRestoredCalls(outbox!, repeated);
  return withSends(decision, outbox, headroomFor(turn), turn, traceOfStep(turn, record));
}

function needsNoOutbox({ type, state }: Effect): boolean {
  return (type === LOCAL || type === ANNOUNCE) && state === undefined;
}

function upgradedOutbox(
  outbox: StoredOutbox,
  { record, effects }: Decision,
  turn: DurableTurn,
): StoredOutbox {
  const { before, definition, rules, host, message } = turn;
  const { charts } = definition.stepper;
  const active = rules.stepper.resume(rules.layout.stateOf(record!)).effects;
  const former = {
    // A state that the machine has left while it settled has no run to continue.
    slots: Object.keys(slotsAfter(outbox.slots, effects, message.id) ?? {}),
    outline: [undefined, definition.release()].includes(before!.actor.release?.digest)
      ? undefined
      : outlinesFor(before!, definition, releasesIn(host.view, definition))[0],
    machine: before!.actor.machine,
  };
  const current = {
    slots: active.flatMap(({ slot }) => slot ?? []),
    outline: outlinesOf(charts),
    machine: record!.actor.machine,
  };
  const moved = withMovedSlots(outbox, matchEffects(former, current, renamingsOf(before!).matches).moved);
  // The other effects start their run with this commit.
  return { ...moved, slots: { ...slotsAfter(undefined, active, message.id), ...moved.slots } };
}

/** The result of an effect has no sender that could retry it, so only the size of a record limits what it sends. */
function headroomFor({ message: { origin, event }, definition }: DurableTurn): number {
  // A deferred mutation holds up the messages that would drain the outbox, as the result of a handler does.
  if (origin.type === 'timer' && origin.deadline === RECALL && definition.handlers) return ACTOR_HEADROOM;
  if (origin.type === 'result') return Number.POSITIVE_INFINITY;
  return origin.type === 'report' || origin.type === 'outbox' || event.type === DELETE ? ACTOR_HEADROOM : 1;
}

/** The record with as many of the calls that wait in memory as its outbox has room for. */
export function withHeldCalls(record: ActorRecord, { memory, host }: DurableTurn): ActorRecord {
  const calls = memory.heldCalls?.of(record.object.metadata.uid ?? '');
  if (!calls) return record;
  return withOutbox(record, applyProgress(record, { updates: [], calls, ...recordLimitsOn(host) }).outbox);
}

/** True if the decision ends work whose calls wait in memory, or sends a message that must not overtake them. */
function needsHeldCalls(
  { record, remove, effects }: Decision,
  { before, memory, message }: DurableTurn,
): boolean {
  const { heldCalls } = memory;
  if (!heldCalls || !before) return false;
  if (remove || effects.some(({ type }) => type === SEND)) return true;
  const after = withOutbox(record!, {
    sequence: 0,
    slots: slotsAfter(outboxOf(before)?.slots, effects, message.id),
  });
  return [...heldCalls.runs].some((run) => !isRunActive(after, run));
}

function withSends(
  decision: Decision,
  given: StoredOutbox | undefined,
  headroom: number,
  turn: DurableTurn,
  traceparent?: string,
): Decision {
  const { message, actor, host, nowMs } = turn;
  const before = needsHeldCalls(decision, turn)
    ? outboxOf(withHeldCalls(withOutbox(turn.before!, given), turn))
    : given;
  const record = decision.record!;
  const { epoch } = host.view;
  const sent = messagesIn(decision, actor.id).map((one, index) => {
    if ('to' in one) return { ...one, traceparent };
    if (epoch === 0) return one;
    // The numbers have gone back with the store, and a stream would drop a message with the ID of a lost one.
    const id = `${record.object.metadata.uid}-${epoch + (before?.sequence ?? 0) + index + 1}`;
    return { ...one, headers: { 'Nats-Msg-Id': id, ...one.headers } };
  });
  const effects = withSlots(decision.effects.filter(({ type }) => type !== SEND && type !== RESTORE_RUNS));
  const slots = slotsAfter(before?.slots, effects, message.id);
  if (sent.length === 0 && !before && !slots) return decision;
  const added = { sequence: 0, ...(sent.length > 0 ? withMessages(before, sent) : before), slots };
  if (sent.length > 0 && !hasRoom(added, sent, headroom))
    throw busyError(`the actor's outbox is full (${OUTBOX_LIMITS}); try again later`);
  if (before?.calls || before?.lateCalls)
    added.lateCalls = lateCallsAfter(added, record, sent, nowMs, turn.memory.attempt?.notes);
  const outbox = withCallsOf(added, (run) => isRunActive(withOutbox(record, added), run));
  const stored = { ...decision, effects, record: withOutbox(record, outbox) };
  if (!decision.remove && !outbox.isDeleted) return stored;
  if (isPending(outbox)) return retained(withDroppedEvents(stored, turn), nowMs);
  return record.object.metadata.finalizers?.length ? stored : { ...stored, remove: true, fact: 'deleted' };
}

/** A dead letter of any size waits only for other dead letters, since it is the only copy of its event. */
function hasRoom(added: StoredOutbox, sent: readonly NewMessage[], headroom: number): boolean {
  if (headroom === Infinity || !sent.every(isLetter)) return fits(added, headroom);
  const letters = added.messages!.filter(isLetter);
  return letters.length === sent.length || fits({ sequence: 0, messages: letters }, LETTERS_SHARE);
}

/** An invalid message is a fault of the machine, so it is not thrown as a refusal. */
function messagesIn({ effects }: Decision, sender: ActorId): NewMessage[] {
  try {
    const sent: NewMessage[] = [];
    let budget: SendBudget | undefined;
    for (const { type, params } of effects) {
      if (type !== SEND) continue;
      const message = outboxMessageOf(params, sender);
      budget ??= new SendBudget();
      if (!isLetter(message)) budget.add(message);
      sent.push(message);
    }
    return sent;
  } catch (cause) {
    throw new Error((cause as Error).message, { cause });
  }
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

/** `step` passes a failure, or the reply to an `askActor`, on to the machine. */
export function decideProgress(turn: DurableTurn, step: (outcome: DurableTurn) => Decision): Decision {
  const { message, definition } = turn;
  const progress = message.event.progress as Progress;
  const { uid } = progress;
  const before = turn.before?.object.metadata.uid === uid ? turn.before : undefined;
  const { outbox, verdicts, answered, failed } = applyProgress(before, progress);
  if (!before || outbox === outboxOf(before)) return noChange(verdicts);
  const stepWith = (event: AnyEventObject, origin: Origin) =>
    step({ ...turn, message: { ...message, event, origin } });
  const reviews = failed && !progress.isMinimal ? lateFailures(turn, before, progress) : [];
  const withProgress = (decision: Decision, headroom = Infinity) =>
    withSends(
      { ...decision, effects: [...decision.effects, ...reviews], object: undefined, value: verdicts },
      outbox,
      headroom,
      turn,
    );
  const mayStep = !outbox?.isDeleted && !progress.isMinimal;
  const result = answered && !failed && mayStep && resultOfAsk(before, answered, definition, message.id);
  if (result) {
    try {
      const decision = stepWith(result, { type: 'report', uid });
      if (decision.record && bytesOf(decision.record) <= Math.min(progress.maxRecordBytes, MAX_SHARED_BYTES))
        return withProgress(decision, ACTOR_HEADROOM);
    } catch {
      // The invocation reports its result after this commit, and the error then recurs.
    }
  }
  const built = failed && ownRefusalMessage(turn.actor.key, failed.message, fromStatus(failed.refusal));
  if (built) return withProgress({ ...storing(before), effects: [{ type: SEND, params: { built } }] });
  if (failed && !failed.isUnhandled && !callOf(failed.message) && mayStep) {
    try {
      const decision = stepWith(failureEvent(failed.message, failed.refusal), { type: 'result', uid });
      if (decision.record) return withProgress(decision);
    } catch (error) {
      // The machine cannot take an event now, and the progress is repeated.
      if (hasCode(error, 'UNAVAILABLE')) throw error;
      // A machine that throws on the report must not block its outbox. The dead letter is stored anyway.
      const effects = [localEffect((runtime) => runtime.run(OUTBOX_FAILED, () => Promise.reject(error)))];
      return withProgress({ ...storing(before), effects });
    }
  }
  return withProgress(storing(before));
}

/** Lists the calls that fail after their handler has returned or refused, unless they are dead letters themselves. */
function lateFailures(turn: DurableTurn, before: ActorRecord, { uid, updates }: Progress): Effect[] {
  const outbox = outboxOf(before)!;
  const errors = new Map<number, Error | undefined>();
  for (const one of updates)
    if ('delivered' in one && !one.isListed) errors.set(one.delivered, errorIn(one.result));
  const byHandler = new Map<string, { readonly id: string; readonly calls: ListedCall[] }>();
  for (const message of outbox.messages ?? []) {
    const error = errors.get(message.sequence);
    if (!error || !('to' in message) || !message.by) continue;
    const { to, event, call, by, sequence } = message;
    if (isRunActive(before, call!.run) || isOfFailedWork(outbox, call!)) continue;
    if (
      isRefused(error) &&
      outbox.lateCalls?.some((one) => one.wasAwaited && callId(one.call) === callId(call!))
    )
      continue;
    if (!byHandler.has(by)) byHandler.set(by, { id: `${uid}-${sequence}`, calls: [] });
    byHandler
      .get(by)!
      .calls.push({ label: { to, method: event.type }, outcome: 'failed', message: error.message });
  }
  return [...byHandler].map(([type, { id, calls }]) =>
    listing(turn, { id, event: { type }, from: turn.actor.key }, 'UnawaitedCall', calls),
  );
}

export function failureEvent(failed: OutboxMessage, refusal: Status): AnyEventObject {
  const { code, message } = fromStatus(refusal);
  const what =
    'to' in failed
      ? { to: receiverOf(failed.to), event: withValues(failed.event) }
      : { subject: failed.subject, data: failed.data };
  return { type: OUTBOX_FAILED, ...what, code, message };
}
