// The stage that follows each step of an actor from `defineHandlers`. The step that starts a call leaves its request
// pending, and the one that ends it gives the outcome to the ledger. The step of a mutation does both. Pure.

import { withoutShownFields } from '../../../migrations/records/handler-records.ts';
import { mayWaitUnrecorded, withAgedResults } from '../../../migrations/records/handler-results.ts';
import { EDITED } from '../../../schemas/custom/failures.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import { type ActorRecord, type Decision, type FailedRun, hasKey } from '../../runtime/index.ts';
import { shortMessageOf } from '../effects/user-code.ts';
import { isOwnCall } from '../failures/dead-letters.ts';
import { CALL_FAILED, type FailedCall, failureMessage, MUTATION_THREW } from '../failures/failed-calls.ts';
import { listing, withdrawReview } from '../failures/reviews.ts';
import {
  awaitsHandler,
  completionsOf,
  completionsOfSend,
  failureOf,
  resultOf,
} from '../handlers/call-outcomes.ts';
import { failureIdOf, NEEDS_REVIEW, RERUN_OF, redeliveryMark } from '../handlers/confirmations.ts';
import {
  deletedError,
  detailsOfRun,
  EMPTY_RUN,
  failedRunOf,
  hasLostState,
  type Repeater,
  runningEvent,
  sentCallOf,
} from '../handlers/failed-runs.ts';
import { MUTATION_ENDED, type Mutated } from '../handlers/mutation-steps.ts';
import { withoutCallsOf } from '../handlers/timed-calls.ts';
import { recordLimitsOn } from '../outbox/progress.ts';
import { refusalMessage } from '../outbox/refusals.ts';
import { isRunActive, runOfInvocation } from '../outbox/runs.ts';
import { appliedCalls } from '../record/applied-calls.ts';
import {
  type CallEnd,
  type CallEvent,
  type HandlersContext,
  handlersContextOf,
  RETURNED,
  type RunningCall,
  runningCallOf,
  withNewFields,
} from '../record/stored-call.ts';
import { hasFailed, outboxOf, withFields } from '../record/stored-machine.ts';
import { bytesOf } from '../record/stored-outbox.ts';
import { framesOf } from '../record/stored-stuck.ts';
import { ticketOf } from '../visits/visits.ts';
import { causeOf, digestOfCause, failedRunIn, isRedelivery, notesOf } from '../xstate/causes.ts';
import { describes } from '../xstate/charts.ts';
import { readStored, textIfJson } from '../xstate/json.ts';
import { localEffect, REPORT, RESTORE_RUNS, type ReportEvent, SEND } from '../xstate/protocol.ts';
import type { Effect } from '../xstate/step.ts';
import { callerOf } from '../xstate/step-caller.ts';
import { recommitted } from './decide.ts';
import { isUserEvent } from './decide-durable.ts';
import { withHeldCalls } from './decide-outbox.ts';
import { hasLostOutcome, withDroppedCall, withReviews } from './decide-reviews.ts';
import type { Commit, DurableTurn } from './turn.ts';

/** A second copy of a larger input could keep a call from fitting in the record. */
const MAX_SENT_BYTES = 64 * 1024;

export function withCalls(given: Commit, turn: DurableTurn): Commit {
  if (!turn.definition.handlers) return given;
  const decision = withRerunAccepted(withInitialFields(given, turn), turn);
  if (decision.effects[0]?.type === MUTATION_ENDED) return mutated(decision, turn);
  const running = runningCallOf(turn.before);
  if (handlersContextOf(decision.record).ended) return ended(decision, running ?? { type: '' }, turn);
  if (running) return decision.remove ? deleted(decision, running, turn) : decision;
  if (runningCallOf(decision.record)) return started(decision, turn);
  return turn.before?.actor.outgoing?.calls ? withDroppedCall(decision, turn) : decision;
}

export function withRedeliveryMark(decision: Commit, { definition, message }: DurableTurn): Commit {
  if (!definition.handlers || !isRedelivery(message)) return decision;
  return { ...decision, completes: [...(decision.completes ?? []), redeliveryMark(message.from!)] };
}

function withRerunAccepted(decision: Commit, turn: DurableTurn): Commit {
  const id = (turn.message.options as { readonly [RERUN_OF]?: string } | undefined)?.[RERUN_OF];
  if (id === undefined) return decision;
  return { ...decision, effects: [...decision.effects, localEffect(() => void withdrawReview(turn, id))] };
}

function withContext(decision: Commit, context: HandlersContext): Commit {
  return { ...decision, record: withFields(decision.record, { context }) };
}

/** Only the creation and an upgrade find new fields, since their names are part of the release's digest. */
function withInitialFields(decision: Commit, { definition, before }: DurableTurn): Commit {
  const { initial } = definition.handlers!;
  const given = handlersContextOf(decision.record);
  const isEdited = before?.actor.deadlines[EDITED] !== undefined;
  const context = isEdited ? withoutShownFields(given, before.object.status) : given;
  const fields = new Set([...(context.fields ?? []), ...Object.keys(initial)]);
  if (fields.size === context.fields?.length) return decision;
  const state = context.ended ? context.state : withNewFields(context, structuredClone(initial));
  const filled = withContext(decision, { ...context, state, fields: [...fields] });
  if (!isEdited) return filled;
  const { object, actor } = filled.record;
  const status = definition.status!({ ...definition.layout.stateOf(filled.record), object });
  return { ...filled, record: { object: { ...object, status }, actor } };
}

/** The call that the step to `record` has started. */
function startedCall({ message, before }: DurableTurn, record: ActorRecord) {
  const recalled = before?.actor.deferred?.find((one) => !record.actor.deferred?.includes(one));
  const { id, from = 'api', event } = recalled ?? message;
  const isKeyed = recalled ? recalled.cause === 'reusable' : hasKey(message.origin);
  const caller = recalled ? recalled.caller : callerOf(message);
  const notes = recalled ? recalled.notes : notesOf(message);
  const ownId = isKeyed && typeof event.call === 'string' ? id : undefined;
  // Only a redelivery has this note. The client's repeat finds the outcome by the key of the dead letter.
  const sendId = notes?.callerLeft ? from : ownId;
  return { from, caller, event, sendId, notes, run: recalled ? recalled.run : causeOf(message).run };
}

/** Names the dead letter of a call that fails in this turn, and whose caller can get the error. */
function newLetter({ message, before }: DurableTurn, thrown?: FailedRun): string {
  const digest = digestOfCause(before?.object.metadata.uid, message.id, outboxOf(before)?.sequence);
  return appliedCalls(thrown?.calls).length > 0 ? digest + NEEDS_REVIEW : digest;
}

function repeaterOf(
  { request, isLimited, notes }: Partial<RunningCall>,
  { definition }: DurableTurn,
): Repeater {
  if (request?.isFromOutbox) return isLimited ? 'limited' : 'trusted';
  // A page generates its key, and a late copy of its request must not run after it has got the error.
  const isChosen = request?.hasKey && !request.isKeyBrief;
  return (isChosen || notes?.callerLeft) && definition.keyRetention?.rerunFailed ? 'trusted' : 'none';
}

/** Errors: the refusal of a call whose sender waits, so that nothing of it is stored. */
function mutated(given: Commit, turn: DurableTurn): Commit {
  const { message, definition } = turn;
  const [first, ...effects]: readonly Effect[] = given.effects;
  const result = first!.params as Mutated;
  const isAwaited = awaitsHandler(definition, message) || undefined;
  const { sendId, ...sent } = startedCall(turn, given.record);
  // A waiting caller must get the exception, also if the record has no room for its event.
  const fits = () => bytesOf([given.record, sent.event]) <= recordLimitsOn(turn.host).maxRecordBytes;
  if (message.options?.callCount) throw forgottenCalls(sent.event.type);
  const earlier = sent.run === undefined ? undefined : orElse(undefined, () => failedRunIn(sent.run!));
  if (earlier && isAwaited) checkStateOf(earlier, turn);
  const hasThrown = result.error && !result.error.isRefusal;
  const letter =
    result.error && (isAwaited ? !result.error.isRefusal && fits() : sendId)
      ? newLetter(turn, hasThrown ? earlier : undefined)
      : undefined;
  // An actor repeats a mutation as a new call, unless that has been a handler.
  const request =
    hasThrown && isAwaited && (earlier || hasKey(message.origin)) && turn.actor.pendingRequest(message);
  const isCreator =
    hasThrown &&
    message.origin.type === 'outbox' &&
    (turn.before?.actor.createdBy ?? message.id) === message.id;
  const withoutRun = isCreator ? EMPTY_RUN : undefined;
  const details =
    request || (hasThrown && sent.notes?.callerLeft)
      ? detailsOfRun(earlier, { error: result.error, letter }, repeaterOf(request ? { request } : sent, turn))
      : withoutRun;
  const end: CallEnd = { output: result.returned?.output, error: result.error, letter, details };
  if (earlier && (!hasThrown || letter)) effects.push(...withdrawalOf(earlier, turn));
  const skipped = earlier && !hasThrown && appliedCalls(earlier.calls, result.repeated);
  if (skipped && skipped.length > 0)
    effects.push(listing(turn, { ...sent, id: message.id }, 'SkippedCall', skipped));
  const { type, call, input } = sent.event as CallEvent;
  const code = definition.handlers!.mutations.get(type)!;
  turn.host.world.onMutation?.({
    object: given.record.object,
    handler: { name: type, code, lacksInput: code.length > 1 && input === undefined },
    result: result.error ? { error: result.thrown } : result.returned,
  });
  let record = withoutCallsOf(
    given.record,
    result.returned?.timers?.map(({ id }) => id),
  );
  if (result.error && !result.error.isRefusal) {
    record = withFields(record, {
      failure: { id: message.id, name: type, message: shortMessageOf(result.error) },
    });
    effects.push({ type: MUTATION_THREW, params: type, thrown: result.thrown });
  }
  if (isAwaited && end.error?.isRefusal) throw failureOf(end.error);
  const answer = isAwaited
    ? { object: undefined, outcome: resultOf({ type, call }, end, message.origin.type === 'outbox') }
    : { completes: completionsOfSend({ type, call, sendId }, end) };
  const decision = { ...given, record, effects, ...answer };
  if (!result.error || (isAwaited && !letter)) return decision;
  const error = failureOf({ ...result.error, fields: undefined });
  const stack = result.error.isRefusal ? undefined : framesOf(result.thrown);
  // A sender can use its request ID again later, and each failure needs its own dead letter.
  const id = letter ? failureIdOf(letter) : `${message.id} ${outboxOf(turn.before)?.sequence ?? 0}`;
  const notes = isAwaited && message.origin.type === 'request' ? { callerLeft: true as const } : sent.notes;
  return withFailure(decision, turn, { id, ...sent, notes, error, stack, isAwaited });
}

function started(decision: Commit, turn: DurableTurn): Commit {
  const { message, definition, actor } = turn;
  const { record } = decision;
  const context = handlersContextOf(record);
  const { from, caller, event, sendId, run, notes } = startedCall(turn, record);
  const text = definition.eventCodec ? textIfJson(event) : undefined;
  const sent = text && text !== textIfJson(runningEvent(record)) ? text : undefined;
  const withRunning = (fields: Partial<RunningCall>) =>
    withContext(decision, {
      ...context,
      running: {
        ...context.running!,
        ...fields,
        ...(caller && { caller }),
        ...(!sameJson(context.state, definition.handlers!.initial) && { hadState: true }),
      },
    });
  if (!awaitsHandler(definition, message)) {
    const unawaited = withRunning({
      from,
      ...(sendId && { sendId }),
      ...(sent && { sent }),
      ...(notes && { notes }),
    });
    return run === undefined ? unawaited : withEarlierCalls(unawaited, failedRunIn(run), turn);
  }
  const ticket = message.options!.until ? ticketOf(record, message.options) : undefined;
  const input = sent && (bytesOf(sent) <= MAX_SENT_BYTES ? { sent } : { isDecoded: true as const });
  if (message.options!.callCount) checkLateCalls(record, turn);
  if (run !== undefined) checkStateOf(failedRunIn(run), turn);
  const limited = message.user && message.origin.type === 'outbox' && { isLimited: true as const };
  const pending = withRunning({ request: actor.pendingRequest(message), ticket, ...input, ...limited });
  return {
    ...(run === undefined ? pending : withEarlierCalls(pending, failedRunIn(run), turn)),
    object: undefined,
    isPending: true,
  };
}

/** A call that is redelivered or repeated does not repeat the calls that its failed run has made. */
function withEarlierCalls(decision: Commit, run: FailedRun, turn: DurableTurn): Commit {
  const { ref, calls } = run;
  const restored = calls
    ? [{ type: RESTORE_RUNS, params: { calls: { [runOfInvocation(ref)]: calls } } }]
    : [];
  return { ...decision, effects: [...decision.effects, ...restored, ...withdrawalOf(run, turn)] };
}

/** The run that continues accounts for the calls, so they no longer need a review. */
function withdrawalOf({ letter }: FailedRun, turn: DurableTurn): Effect[] {
  return letter ? [localEffect(() => void withdrawReview(turn, failureIdOf(letter)))] : [];
}

/** For a repeat that has only the number of the earlier calls. Errors: `CONFLICT` unless the record has them all. */
function checkLateCalls(record: ActorRecord, { before, message }: DurableTurn): void {
  const { lateCalls = [] } = outboxOf(before) ?? {};
  const known = lateCalls.filter(({ call, isQuery }) => !isQuery && isRunActive(record, call.run));
  if (known.length < Number(message.options!.callCount)) throw forgottenCalls(message.event.type);
}

/**
 * Errors: `CONFLICT` for the repeat of a run whose state has ended with its actor. If the run has applied no call, a
 * client's repeat is as good as a new request.
 */
function checkStateOf(run: FailedRun, { before, message }: DurableTurn): void {
  if (!hasLostState(run, before)) return;
  const applied = appliedCalls(run.calls).length > 0;
  if (message.origin.type !== 'outbox' && !applied) return;
  const text = `"${message.event.type}" has started from the state of an actor that is gone, so it does not run again`;
  throw new TroupeError('CONFLICT', text, { details: applied ? { applied } : {} });
}

function forgottenCalls(type: string): TroupeError {
  const text = `"${type}" has failed after calls that are no longer retained, so it does not run again`;
  return new TroupeError('CONFLICT', text, { details: { applied: true } });
}

function ended(given: Commit, running: RunningCall, turn: DurableTurn): Commit {
  const { before, message, memory } = turn;
  const { ended: stored, ...context } = handlersContextOf(given.record);
  const run = stored!.error && failedRunOf(withHeldCalls(before!, turn));
  const thrown = stored!.error?.isRefusal ? undefined : run;
  const letter = run && (running.request || running.sendId) ? newLetter(turn, thrown) : undefined;
  // Each further `retry` would fail in the same way, and so would that of a calling actor.
  const isFutile = thrown && hasLostOutcome(turn, stored!);
  const details = thrown && {
    ...detailsOfRun(thrown, { ...stored, letter }, repeaterOf(running, turn)),
    ...(isFutile && running.request?.isFromOutbox && { lost: true }),
  };
  const end: CallEnd = { ...readStored(stored!), letter, details };
  const mayNeedReview = !thrown && (before!.actor.outgoing?.calls || memory.attempt);
  let decision = {
    ...(mayNeedReview ? withReviews(given, running, turn) : given),
    record: withFields(withoutCallsOf(given.record, end.timers), {
      context: withAgedResults(context, running),
    }),
    completes: completionsOfSend(running, end),
  };
  const { request, from } = running;
  const isFormer = mayWaitUnrecorded(running);
  if (request || isFormer) {
    const ticket = isFormer ? ticketOf(given.record, { until: RETURNED }) : running.ticket;
    const issued = memory.callers?.mayHaveTicket(running) === false ? undefined : ticket;
    decision = { ...decision, object: undefined, completes: completionsOf(running, end, issued) };
    if (!letter) return decision;
  }
  if (!end.error) return { ...decision, object: undefined };
  const error = failureOf({ ...end.error, fields: undefined });
  const report = (message.event as ReportEvent)[REPORT];
  const stack = report?.type === 'error' && !error.details.refused ? framesOf(report.value) : undefined;
  return withFailure(decision, turn, {
    ...sentCallOf(before!, running),
    ...(isFutile && isRedelivery({ from }) && { isReported: true }),
    id: letter ? failureIdOf(letter) : message.id,
    isAwaited: request && true,
    mayRerun: (request && repeaterOf({ request }, turn) === 'trusted') || undefined,
    error,
    stack,
    run: JSON.stringify(run),
  });
}

/**
 * Keeps the call that runs when its actor is deleted. A waiting client learns only that the outcome is unknown. A
 * waiting actor gets a failure, so that its own `retry` continues the call.
 */
function deleted(given: Commit, running: RunningCall, turn: DurableTurn): Commit {
  const { before, actor } = turn;
  const { request } = running;
  const run = failedRunOf(withHeldCalls(before!, turn));
  const hasCalls = appliedCalls(run.calls).length > 0;
  if (isOwnCall(actor.key, running) && !hasCalls) return given;
  // The deletion may be meant to cancel the work.
  const isCancelled = !hasCalls;
  const letter = newLetter(turn) + NEEDS_REVIEW;
  const isAwaited = request?.isFromOutbox;
  const error = deletedError(
    running,
    isAwaited && { letter, ...detailsOfRun(run, { letter }, repeaterOf(running, turn)) },
  );
  // The dead letter takes the place of the input, since the record may have no room for both.
  const record = withFields(given.record, {
    machine: { ...given.record.actor.machine, children: undefined, actors: undefined, timers: undefined },
    context: { ...given.record.actor.context, running: { type: running.type } },
  });
  const decision = { ...given, record, completes: request && [{ request, result: { error } }] };
  return withFailure(decision, turn, {
    ...sentCallOf(before!, running),
    ...(isCancelled && { isReported: true }),
    id: failureIdOf(letter),
    isAwaited,
    error,
    run: JSON.stringify(run),
  });
}

/**
 * Keeps an event that a bug has left unhandled: it has no handler, or its machine has failed. Any other sender of
 * it is refused, but a client's `send` only learns that nothing has changed. It may send the event again, so `retry`
 * skips this dead letter.
 */
export function withUnhandledSend(decision: Decision, turn: DurableTurn): Decision {
  const { message, before, definition, nowMs } = turn;
  const { id, from, event } = message;
  const { handlers, replies, kind, stepper } = definition;
  if (!before || !(handlers || hasFailed(before)) || !isUserEvent(message)) return decision;
  if (Object.hasOwn(replies ?? {}, event.type) && (handlers || message.options?.mustHandle)) return decision;
  if (!handlers && !stepper.charts.root.machine.events.some((known) => describes(known, event.type)))
    return decision;
  const text = handlers ? `${kind.kind} has no handler with this name` : 'an error has stopped the machine';
  const failed = { id, from, caller: callerOf(message), event, error: new TroupeError('CONFLICT', text) };
  return withFailure({ ...decision, record: recommitted(before, nowMs) }, turn, {
    ...failed,
    isReported: message.origin.type === 'request' || undefined,
  });
}

function withFailure<D extends Decision>(
  decision: D,
  { actor, definition, host }: DurableTurn,
  given: Omit<FailedCall, 'release'>,
): D {
  const built = refusalMessage(actor.key, given, true);
  if (built) return { ...decision, effects: [...decision.effects, { type: SEND, params: { built } }] };
  const failed = { ...given, release: definition.announced().id };
  const report = definition.handlers
    ? [{ type: CALL_FAILED, params: { ...failed, decidedAtMs: host.world.clock.monotonic() } }]
    : [];
  return {
    ...decision,
    effects: [
      ...decision.effects,
      { type: SEND, params: { built: failureMessage(actor, failed) } },
      ...report,
    ],
  };
}
