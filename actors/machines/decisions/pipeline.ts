// The decision on a message to a user's actor. It is synchronous, stores nothing and starts no effect.
//
//   decideByOrigin   one switch selects the machine's step
//   STEP_STAGES      follow every step that changes the record, whatever caused it
//   object stages    of resources/as-resource.ts: the status that clients write, and the object's size
//   COMMIT_STAGES    follow the last step of a commit; a first message has two, the creation and its event
//
// The runtime then stamps the record and commits it. To check or to add something after every step, add a stage. One
// that throws fails the message as the machine itself would, and nothing of the step is stored.

import { TroupeError } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import {
  type ActorRecord,
  ANNOUNCE,
  DELETE,
  type Decision,
  FORGET,
  isClockAhead,
  OUTBOX_DUE,
  PROGRESS,
  REFUSED,
  UPGRADE,
} from '../../runtime/index.ts';
import { asTimerStep } from '../effects/retried-effects.ts';
import { waitsForResult } from '../failures/finished-attempts.ts';
import { isMark } from '../failures/stuck.ts';
import { withDueCall } from '../handlers/timed-calls.ts';
import { withKernelTimers } from '../lifecycle/kernel-timers.ts';
import { isOutdated, releaseOf } from '../lifecycle/release.ts';
import { upgradeStep } from '../lifecycle/upgrade-record.ts';
import { cycleError, PROBE } from '../outbox/call-cycles.ts';
import { READ } from '../outbox/transport.ts';
import { internalMethodText, isInternalMethod, RUNNING } from '../record/stored-call.ts';
import { CREATE_ONLY, hasOption, isDeferral, RECALL } from '../record/stored-deferred.ts';
import { outboxOf, timerEventType, withFields } from '../record/stored-machine.ts';
import { memberChangeOf } from '../record/stored-members.ts';
import { RETRY } from '../record/stored-stuck.ts';
import { releasesIn } from '../releases/kind-releases.ts';
import { checkTimer, checkUnhandled } from '../releases/mixed-steps.ts';
import { withMoves } from '../releases/rollback.ts';
import { checkUntil } from '../visits/visits.ts';
import { DELETE_SELF } from '../xstate/declared-effects.ts';
import type { Step } from '../xstate/step.ts';
import {
  accepted,
  decideSkipped,
  decideWrite,
  decisionFromStep,
  decodedEvent,
  noChange,
  recommitted,
  storing,
} from './decide.ts';
import { withAsks } from './decide-asks.ts';
import { withCalls, withRedeliveryMark, withUnhandledSend } from './decide-calls.ts';
import { decideDeferral, withRecall } from './decide-deferred.ts';
import {
  decideEvent,
  decideTimer,
  decideWhileTerminating,
  firstOfSameTime,
  isUserEvent,
} from './decide-durable.ts';
import { withFailedWork } from './decide-failures.ts';
import { checkLogChanges, withLog } from './decide-log.ts';
import { isKnownMemberChange, withMembers } from './decide-members.ts';
import { decideProgress, deletedError, withSentMessages } from './decide-outbox.ts';
import { CANCEL, decideCancel, decideRetry } from './decide-repair.ts';
import { withFailure, withTraces } from './decide-work.ts';
import { withCallReport } from './observed-calls.ts';
import { isQuery, withReply } from './replies.ts';
import { type Commit, type DurableTurn, runStages, type Stage } from './turn.ts';

export const STEP_STAGES: readonly Stage<DurableTurn, Commit>[] = [
  withCalls,
  withRedeliveryMark,
  withTimers,
  withRecall,
  withFailure,
  withFailedWork,
  withTraces,
  withHistory,
  checkLogChanges,
];

const COMMIT_STAGES: readonly Stage<DurableTurn>[] = [
  withSentMessages,
  withAsks,
  withLog,
  withStuckCauses,
  withReply,
];

/** Errors: also `UNAVAILABLE`, if the message is left to another release. */
export function decideStep(turn: DurableTurn): Decision {
  const { message, before, memory } = turn;
  try {
    memory.deferrals?.checkTurn(message);
    memory.callers?.confirmations?.checkTurn(message);
    return (turn.write ? undefined : decideInKernel(turn)) ?? stepMachine(turn);
  } catch (error) {
    if (isDeferral(error) && message.options?.refuseIfBusy)
      throw cycleError(String(message.options.refuseIfBusy));
    checkUnhandled(turn, message, before, error);
    throw error;
  }
}

export function completeDecision(decision: Decision, turn: DurableTurn): Decision {
  const complete = runStages(COMMIT_STAGES, decision, turn);
  return turn.definition.presence ? withMembers(complete, turn) : complete;
}

/** Decides on the kernel's own messages, and on those that must wait. Undefined if the message is for the machine. */
function decideInKernel(turn: DurableTurn): Decision | undefined {
  const { message, before, definition, memory } = turn;
  const { origin, event, options } = message;
  if (options?.mustBePublic && isInternalMethod(definition, event.type))
    throw new TroupeError('FORBIDDEN', internalMethodText(event.type));
  if (event.type === FORGET || isMark(message) || hasOption(message, CREATE_ONLY)) return noChange();
  if (event.type === PROGRESS) return decideProgress(turn, stepMachine);
  if (event.type === READ) {
    if (event.isTurn) return noChange();
    if (!before) throw notFound(turn.actor.id);
    if (event.probe) return { ...noChange(), effects: [{ type: PROBE, params: event.probe }] };
    return { ...noChange(), object: before.object };
  }
  if (before && origin.type === 'timer') {
    if (origin.deadline === OUTBOX_DUE) return noChange({ accepted: true });
    if (waitsForResult(origin.deadline, before, memory.invocations)) return noChange({ accepted: false });
    checkTimer(turn, origin.deadline, before);
  }
  if (outboxOf(before)?.isDeleted && event.type !== REFUSED) {
    if (isUserEvent(message)) throw deletedError(turn);
    return noChange();
  }
  if (definition.presence && isUserEvent(message) && isKnownMemberChange(turn)) return noChange();
  if (before && event.type === CANCEL) return decideCancel(turn, before, stepMachine);
  if (options?.until) checkUntil(definition, options, isQuery(definition, event));
  return undefined;
}

function stepMachine(given: DurableTurn): Decision {
  const selected = prepared(given);
  const timedCall = given.message.origin.type === 'timer' ? asTimedCall(selected) : undefined;
  const turn = timedCall ?? selected;
  const { before, definition, nowMs } = turn;
  let decision = turn.write ? decideWrite(turn, turn.write) : decideByOrigin(turn);
  if (!decision.record && timedCall) decision = accepted(storing(before!));
  // A member joins or leaves even if the state ignores that.
  if (!decision.record && definition.presence && memberChangeOf(turn.message))
    decision = { ...decision, record: recommitted(before!, nowMs) };
  if (!decision.record) decision = withUnhandledSend(decision, turn);
  // A message that changes nothing still restarts the idle timer.
  if (!decision.record && before && definition.lifecycle?.expireAfter?.idle !== undefined && isActivity(turn))
    decision = { ...decision, record: recommitted(before, nowMs) };
  if (!decision.record || decision.record.actor.quarantine) return decision;
  const staged = runStages(STEP_STAGES, decision as Commit, turn);
  return turn.host.callObserver ? withCallReport(staged, decision as Commit, turn) : staged;
}

/** Applies the moves of a rollback, and selects among timers with the same time. */
function prepared(turn: DurableTurn): DurableTurn {
  const { message, before, definition, host } = turn;
  if (!before) return turn;
  if (message.event.type === UPGRADE)
    return { ...turn, before: withMoves(before, releasesIn(host.view, definition), definition) };
  // The upgrade that precedes a message has failed. This repeats its error for the sender.
  if (message.event.type !== DELETE && isOutdated(before, definition)) upgradeOf(turn);
  // A quarantined actor is deleted without its machine.
  if (message.event.type === DELETE && !before.actor.quarantine)
    definition.dataSchema?.check(before.actor.context);
  return message.origin.type === 'timer' ? { ...turn, message: firstOfSameTime(message, before) } : turn;
}

/** A named timer or a schedule of `defineHandlers` defers its call, and recalls it in the same step if it can. */
function asTimedCall(turn: DurableTurn): DurableTurn | undefined {
  const { message, definition, nowMs } = turn;
  if (!definition.handlers || !turn.before || message.origin.type !== 'timer') return undefined;
  const before = withDueCall(turn, turn.before, message.origin.deadline, nowMs);
  return before && { ...turn, before, message: { ...message, origin: { type: 'timer', deadline: RECALL } } };
}

function upgradeOf({ before, definition, host, nowMs }: DurableTurn, past?: ActorRecord[]): Step {
  return upgradeStep(before!, definition, nowMs, releasesIn(host.view, definition), past);
}

function decideByOrigin(turn: DurableTurn): Decision {
  const { message, definition } = turn;
  const { origin, event } = message;
  // An upgrade also continues a quarantined actor.
  const skipped = turn.before && event.type === UPGRADE ? undefined : decideSkipped(turn);
  if (skipped) return skipped;
  const before = turn.before!;
  if (event.type === RETRY) return decideRetry(turn, before, event.past as ActorRecord[]);
  try {
    switch (origin.type) {
      case 'timer':
        return asTimerStep(decideTimer(turn, before, origin.deadline));
      case 'observation':
        if (event.digest && event.digest === before.actor.observed) return noChange();
        return decideEvent(turn, before, event);
      case 'result':
      case 'report':
        return decideEvent(turn, before, event);
      case 'host':
        if (event.type !== UPGRADE) return decideEvent(turn, before, decodedEvent(turn));
        return decisionFromStep(turn, upgradeOf(turn, event.past as ActorRecord[]));
      case 'request':
      case 'outbox':
      case 'stream':
      case 'actor':
        if (before.object.metadata.deletionTimestamp && definition.initialSpec && isUserEvent(message))
          return decideWhileTerminating(turn, before);
        return decideEvent(turn, before, decodedEvent(turn));
    }
  } catch (error) {
    if (!isDeferral(error)) throw error;
    if (!isUserEvent(message))
      throw new Error('only an event of a client, an actor or a stream can be deferred');
    return decideDeferral(turn, before, error);
  }
}

/** True if a client or another actor has caused the turn. A query of `defineHandlers` must not commit. */
function isActivity({ message, write, definition }: DurableTurn): boolean {
  if (definition.kind.functions?.get(message.event.type) === 'query') return false;
  return write ? message.from === 'api' : isUserEvent(message);
}

/** Sets the timers of `deleteSelf`, expiry and schedules. */
function withTimers(decision: Commit, turn: DurableTurn): Commit {
  const { record, effects } = decision;
  const { definition, nowMs } = turn;
  const { expireAfter, schedules } = definition.lifecycle ?? {};
  const deletesSelf = effects.some(({ type }) => type === DELETE_SELF);
  if (!deletesSelf && !expireAfter && !schedules && Object.keys(record.actor.deadlines).length === 0)
    return decision;
  const deadlines = withKernelTimers(record, definition, {
    nowMs,
    deletesSelf,
    isActivity: isActivity(turn),
    releases: schedules && releasesIn(turn.host.view, definition),
    wereShifted: schedules && isClockAhead(turn.before?.actor.storedAt, nowMs),
  });
  return { ...decision, record: withFields(record, { deadlines }) };
}

/** Stores the time, the event and the release of the step, and announces a change of state. */
function withHistory(decision: Commit, { message, before, write, definition, nowMs }: DurableTurn): Commit {
  const { value, deadlines, deferred } = decision.record.actor;
  const timer = message.origin.type === 'timer' ? message.origin.deadline : undefined;
  const recalled =
    timer === RECALL ? before?.actor.deferred?.find((one) => !deferred?.includes(one)) : undefined;
  const type = timer === undefined ? message.event.type : recalled?.event.type;
  const record = withFields(decision.record, {
    storedAt: Object.keys(deadlines).length > 0 ? nowMs : undefined,
    event: write || type === undefined ? undefined : { id: message.id, type },
    release: releaseOf(decision.record, definition),
  });
  if (!before || sameJson(before.actor.value, value)) return { ...decision, record };
  const event = type ?? timerEventType(before.actor.machine, timer!);
  const endsCall = definition.handlers && before.actor.value === RUNNING;
  const params = { fact: 'transitioned', from: before.actor.value, event, ...(endsCall && { endsCall }) };
  return { ...decision, record, effects: [{ type: ANNOUNCE, params }, ...decision.effects] };
}

function withStuckCauses(decision: Decision, { message, before, memory }: DurableTurn): Decision {
  return before && (before.actor.stuck || decision.record?.actor.failedMachine || isMark(message))
    ? memory.stuck.complete(decision, message, before)
    : decision;
}
