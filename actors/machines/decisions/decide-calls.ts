// The stage that follows each step of an actor from `defineHandlers`. The step that starts a call leaves its request
// pending, and the one that ends it gives the outcome to the ledger. The step of a mutation does both. Pure.

import type { AnyEventObject } from 'xstate';
import { TroupeError } from '../../../schemas/errors.ts';
import { type ActorRecord, type Decision, type FailedRun, hasKey } from '../../runtime/index.ts';
import { shortMessageOf } from '../effects/user-code.ts';
import { CALL_FAILED, type FailedCall, failureMessage, MUTATION_THREW } from '../failures/failed-calls.ts';
import {
  awaitsHandler,
  completionsOf,
  completionsOfSend,
  failureOf,
  formerResultsAfter,
  resultOf,
} from '../handlers/call-outcomes.ts';
import { failureIdOf, redeliveryMark } from '../handlers/confirmations.ts';
import { MUTATION_ENDED } from '../handlers/mutation-steps.ts';
import { withoutCallsOf } from '../handlers/timed-calls.ts';
import { EDITED } from '../lifecycle/release.ts';
import { callsAtFailure } from '../outbox/late-calls.ts';
import { recordLimitsOn } from '../outbox/progress.ts';
import { refusalMessage } from '../outbox/refusals.ts';
import { runOfInvocation } from '../outbox/runs.ts';
import {
  type CallEnd,
  type CallEvent,
  HANDLER,
  type HandlersContext,
  handlersContextOf,
  type MutationEnd,
  RETURNED,
  type RunningCall,
  runningCallOf,
  withNewFields,
} from '../record/stored-call.ts';
import { withoutFailedCalls } from '../record/stored-calls.ts';
import { hasFailed, outboxOf, withFields } from '../record/stored-machine.ts';
import { bytesOf } from '../record/stored-outbox.ts';
import { framesOf } from '../record/stored-stuck.ts';
import { ticketOf } from '../visits/visits.ts';
import { causeOf, digestOfCause, failedRunIn, isRedelivery, notesOf } from '../xstate/causes.ts';
import { describes } from '../xstate/charts.ts';
import { readStored, textIfJson } from '../xstate/json.ts';
import { REPORT, RESTORE_RUNS, type ReportEvent, SEND } from '../xstate/protocol.ts';
import type { Effect } from '../xstate/step.ts';
import { callerOf } from '../xstate/step-caller.ts';
import { recommitted } from './decide.ts';
import { isUserEvent } from './decide-durable.ts';
import { withHeldCalls } from './decide-outbox.ts';
import type { Commit, DurableTurn } from './turn.ts';

/** A second copy of a larger input could keep a call from fitting in the record. */
const MAX_SENT_BYTES = 64 * 1024;

export function withCalls(given: Commit, turn: DurableTurn): Commit {
  if (!turn.definition.handlers) return given;
  const decision = withInitialFields(given, turn);
  if (decision.effects[0]?.type === MUTATION_ENDED) return mutated(decision, turn);
  const running = runningCallOf(turn.before);
  if (handlersContextOf(decision.record).ended) return ended(decision, running ?? { type: '' }, turn);
  if (!running) return runningCallOf(decision.record) ? started(decision, turn) : decision;
  if (!decision.remove || !running.request) return decision;
  const text = `"${running.type}" was started, but its actor was deleted before it returned`;
  const error = new TroupeError('UNREACHABLE', text, { details: { applied: true } });
  return { ...decision, completes: [{ request: running.request, result: { error } }] };
}

export function withRedeliveryMark(decision: Commit, { definition, message }: DurableTurn): Commit {
  if (!definition.handlers || !isRedelivery(message)) return decision;
  return { ...decision, completes: [...(decision.completes ?? []), redeliveryMark(message.from!)] };
}

function withContext(decision: Commit, context: HandlersContext): Commit {
  return { ...decision, record: withFields(decision.record, { context }) };
}

/** Only the creation and an upgrade find new fields, since their names are part of the release's digest. */
function withInitialFields(decision: Commit, { definition, before }: DurableTurn): Commit {
  const { initial } = definition.handlers!;
  const given = handlersContextOf(decision.record);
  const isEdited = before?.actor.deadlines[EDITED] !== undefined;
  const context = isEdited ? withoutClearedFields(given, before) : given;
  const fields = new Set([...(context.fields ?? []), ...Object.keys(initial)]);
  if (fields.size === context.fields?.length) return decision;
  const state = context.ended ? context.state : withNewFields(context, structuredClone(initial));
  const filled = withContext(decision, { ...context, state, fields: [...fields] });
  if (!isEdited) return filled;
  const { object, actor } = filled.record;
  const status = definition.status!({ ...definition.layout.stateOf(filled.record), object });
  return { ...filled, record: { object: { ...object, status }, actor } };
}

// COMPAT(0.6.0): its edit leaves a cleared field in `fields` and in the status.
/** A field that an operator clears gets its initial value again. */
function withoutClearedFields(context: HandlersContext, { object }: ActorRecord): HandlersContext {
  const shown = (object.status?.state ?? {}) as object;
  return { ...context, fields: context.fields?.filter((field) => !Object.hasOwn(shown, field)) };
}

/** The call that the step to `record` has started. */
function startedCall({ message, before }: DurableTurn, record: ActorRecord) {
  const recalled = before?.actor.deferred?.find((one) => !record.actor.deferred?.includes(one));
  const { id, from = 'api', event } = recalled ?? message;
  const isKeyed = recalled ? recalled.cause === 'reusable' : hasKey(message.origin);
  const sendId = isKeyed && typeof event.call === 'string' ? id : undefined;
  const caller = recalled ? recalled.caller : callerOf(message);
  const notes = recalled ? recalled.notes : notesOf(message);
  return { from, caller, event, sendId, notes, run: recalled ? recalled.run : causeOf(message).run };
}

/** Names the dead letter of a call that fails in this turn, and whose caller can get the error. */
function newLetter({ message, before }: DurableTurn): string {
  return digestOfCause(before?.object.metadata.uid, message.id, outboxOf(before)?.sequence);
}

/** Errors: the refusal of a call whose sender waits, so that nothing of it is stored. */
function mutated(given: Commit, turn: DurableTurn): Commit {
  const { message, definition } = turn;
  const [first, ...effects]: readonly Effect[] = given.effects;
  const result = first!.params as MutationEnd;
  const isAwaited = awaitsHandler(definition, message) || undefined;
  const { sendId, ...sent } = startedCall(turn, given.record);
  // A waiting caller must get the exception, also if the record has no room for its event.
  const fits = () => bytesOf([given.record, sent.event]) <= recordLimitsOn(turn.host).maxRecordBytes;
  const letter =
    result.error && (isAwaited ? !result.error.isRefusal && fits() : sendId) ? newLetter(turn) : undefined;
  const end: CallEnd = { output: result.returned?.output, error: result.error, letter };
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
  return withFailure(decision, turn, { id, ...sent, error, stack, isAwaited });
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
      },
    });
  if (!awaitsHandler(definition, message)) {
    const unawaited = withRunning({
      from,
      ...(sendId && { sendId }),
      ...(sent && { sent }),
      ...(notes && { notes }),
    });
    return run === undefined ? unawaited : withEarlierCalls(unawaited, failedRunIn(run));
  }
  const ticket = message.options!.until ? ticketOf(record, message.options) : undefined;
  const input = sent && (bytesOf(sent) <= MAX_SENT_BYTES ? { sent } : { isDecoded: true as const });
  const pending = withRunning({ request: actor.pendingRequest(message), ticket, ...input });
  return { ...pending, object: undefined, isPending: true };
}

/** A call that is redelivered does not repeat the calls that its failed run has made. */
function withEarlierCalls(decision: Commit, { ref, calls }: FailedRun): Commit {
  if (!calls) return decision;
  const params = { calls: { [runOfInvocation(ref)]: calls } };
  return { ...decision, effects: [...decision.effects, { type: RESTORE_RUNS, params }] };
}

function ended(given: Commit, running: RunningCall, turn: DurableTurn): Commit {
  const { before, message, memory } = turn;
  const whole = handlersContextOf(given.record);
  const { ended: stored, copied: _copied, resultsAge: _age, ...context } = whole;
  const letter = stored!.error && (running.request || running.sendId) ? newLetter(turn) : undefined;
  const end: CallEnd = { ...readStored(stored!), letter };
  let decision = {
    ...given,
    record: withFields(withoutCallsOf(given.record, end.timers), {
      context: { ...context, ...formerResultsAfter(whole, running) },
    }),
    completes: completionsOfSend(running, end),
  };
  const { request, from, call } = running;
  // COMPAT(0.4.0): it stores no sender with a running call. One that has `call` may be waiting with a ticket.
  const isFormer = !request && from === undefined && call !== undefined;
  if (request || isFormer) {
    const ticket = isFormer ? ticketOf(given.record, { until: RETURNED }) : running.ticket;
    const issued = memory.callers?.mayHaveTicket(running) === false ? undefined : ticket;
    decision = { ...decision, object: undefined, completes: completionsOf(running, end, issued) };
    if (!letter) return decision;
  }
  if (!end.error) return { ...decision, object: undefined };
  const error = failureOf({ ...end.error, fields: undefined });
  const event = running.sent ? JSON.parse(running.sent) : runningEvent(before!);
  const report = (message.event as ReportEvent)[REPORT];
  const stack = report?.type === 'error' && !error.details.refused ? framesOf(report.value) : undefined;
  return withFailure(decision, turn, {
    id: letter ? failureIdOf(letter) : message.id,
    from: request?.isFromOutbox ? 'actor' : from,
    isAwaited: request && true,
    isReported: running.isDecoded,
    notes: running.notes,
    caller: running.caller,
    event,
    error,
    stack,
    run: failedRunOf(withHeldCalls(before!, turn)),
  });
}

function failedRunOf(record: ActorRecord): string {
  const { children, actors } = record.actor.machine!;
  const ref = children![HANDLER]!;
  const calls = callsAtFailure(outboxOf(record))?.[runOfInvocation(ref)];
  const run: FailedRun = {
    ref,
    uid: record.object.metadata.uid,
    cause: actors![ref]!.cause,
    calls: calls && withoutFailedCalls(calls),
  };
  return JSON.stringify(run);
}

/** With `retry`, the input is in the context of the retry machine. */
export function runningEvent({ actor: { machine } }: ActorRecord): AnyEventObject {
  const child = machine!.actors![machine!.children![HANDLER]!]!;
  const { input } = (child.context ?? child) as { readonly input: { readonly event: AnyEventObject } };
  return readStored(input.event);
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
