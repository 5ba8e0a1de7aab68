// Reports the calls of an actor from `defineHandlers` to its host's observer. A step is reported by a local effect,
// which runs only after the commit, and changes neither the record nor the group that shares the commit.

import type { Reply } from '../../../messaging/envelope.ts';
import type { CallOrigin, CausedWork, MethodSort } from '../../../messaging/recorded-call.ts';
import { usernameOf } from '../../../messaging/user-header.ts';
import { workName } from '../../../schemas/custom/work-names.ts';
import { hasCode, orElse } from '../../../schemas/errors.ts';
import type { ActorMessage, ActorRecord, ActorReply } from '../../runtime/index.ts';
import type { CallObserver, ObservedEnd, ObservedStart } from '../definition/call-observer.ts';
import type { DurableDefinition, DurableOwner } from '../definition/definition.ts';
import { runningEvent } from '../handlers/failed-runs.ts';
import { MUTATION_ENDED } from '../handlers/mutation-steps.ts';
import { purposeOfTimer } from '../handlers/timer-names.ts';
import { outboxMessageOf } from '../outbox/targets.ts';
import {
  type CallEnd,
  handlersContextOf,
  type MutationEnd,
  NAMED_TIMER,
  runningCallOf,
} from '../record/stored-call.ts';
import { localEffect, SEND } from '../xstate/protocol.ts';
import { callerOf } from '../xstate/step-caller.ts';
import type { Commit, DurableTurn } from './turn.ts';

export function sortOfMethod({ handlers, kind }: DurableDefinition, name: string): MethodSort | undefined {
  return handlers?.mutations.has(name) ? 'mutation' : kind.functions?.get(name);
}

/** `stepped` is the decision before its stages, which still has the end of a call. */
export function withCallReport(decision: Commit, stepped: Commit, turn: DurableTurn): Commit {
  const { host, actor, definition, before } = turn;
  const observer = host.callObserver;
  if (!definition.handlers || !before || !observer?.wants(actor.key)) return decision;
  // An exception would skip the work that follows the commit.
  const report = localEffect(() => orElse(undefined, () => reportStep(observer, decision, stepped, turn)));
  return { ...decision, effects: [report, ...decision.effects] };
}

function reportStep(observer: CallObserver, decision: Commit, stepped: Commit, turn: DurableTurn): void {
  const { actor, before, message } = turn;
  const [first] = stepped.effects;
  const running = runningCallOf(before);
  const { ended } = handlersContextOf(stepped.record);
  const { failure } = decision.record.actor;
  if (first?.type === MUTATION_ENDED) {
    const { returned, error } = first.params as MutationEnd;
    const end = { error, output: returned?.output, timers: returned?.timers?.map(({ id }) => id) };
    observer.ended(actor.key, startOf(stepped.record, turn), endOf(end, decision, turn));
  } else if (!running) {
    if (runningCallOf(stepped.record)) observer.started(actor.key, startOf(stepped.record, turn));
  } else if (ended) {
    const { from, caller, request } = running;
    const start = { id: request?.id, from, caller, event: runningEvent(before!), sort: 'handler' } as const;
    observer.ended(actor.key, start, endOf(ended, decision, turn));
  } else if (failure?.id === message.id) observer.attemptFailed(actor.key, failure);
}

function startOf(after: ActorRecord, { before, message, definition }: DurableTurn): ObservedStart {
  const recalled = before!.actor.deferred?.find((one) => !after.actor.deferred?.includes(one));
  const { id, event } = recalled ?? message;
  const sort = sortOfMethod(definition, event.type)!;
  if (!recalled) return { id, event, sort, ...originOf(message) };
  const { from, caller, timer } = recalled;
  const name = timer?.startsWith(NAMED_TIMER)
    ? `timer ${timer.slice(NAMED_TIMER.length)}`
    : timer && workName(timer);
  return { id, event, sort, from, caller, timer: name };
}

function originOf(message: ActorMessage): CallOrigin {
  return { from: message.from, user: usernameOf(message), caller: callerOf(message) };
}

function endOf({ output, error, timers = [] }: CallEnd, decision: Commit, turn: DurableTurn): ObservedEnd {
  return {
    outcome: !error ? 'returned' : error.isRefusal ? 'refused' : 'failed',
    output,
    error: error && (error.isRefusal ? error.message : `${error.name}: ${error.message}`),
    states: [handlersContextOf(turn.before!).state, handlersContextOf(decision.record).state],
    caused: [...sendsOf(decision, turn), ...timersOf(decision.record, timers, turn)],
    revision: turn.actor.current?.revision,
  };
}

function* sendsOf({ effects }: Commit, { actor }: DurableTurn): Iterable<CausedWork> {
  for (const { type, params } of effects) {
    const sent = type === SEND && outboxMessageOf(params, actor.id);
    if (sent && 'to' in sent && !sent.failure) yield { type: 'send', to: sent.to, method: sent.event.type };
  }
}

/** `changed` has the IDs of the named timers that the call has set or cancelled. */
function* timersOf(
  after: ActorRecord,
  changed: readonly string[],
  { before, actor }: DurableTurn,
): Iterable<CausedWork> {
  const unset = new Set(changed);
  for (const [deadline, { id = '' }] of Object.entries(after.actor.machine?.timers ?? {})) {
    const isNamed = unset.delete(id);
    if (!isNamed && deadline in before!.actor.deadlines) continue;
    const { label, method, to } = purposeOfTimer(after, deadline, actor.id)!;
    const dueMs = after.actor.deadlines[deadline];
    yield isNamed ? { type: 'timer', name: label, method, dueMs } : { type: 'send', to, method, dueMs };
  }
  for (const id of unset) yield { type: 'cancel', name: id.slice(NAMED_TIMER.length) };
}

/** Reports the calls that commit no step: a query, a bad input, and the refusal of a mutation whose caller waits. */
export function withReplyReport(
  message: ActorMessage,
  { host, actor, definition }: DurableOwner,
): ActorMessage {
  const { id, event } = message;
  const sort = sortOfMethod(definition, event.type);
  if (!sort || !host.callObserver?.wants(actor.key)) return message;
  const answer = (reply: ActorReply): void => {
    message.answer(reply);
    const end = endOfReply(reply, sort);
    if (end) host.callObserver?.answered(actor.key, { id, event, sort, ...originOf(message) }, end);
  };
  return { ...message, answer };
}

function endOfReply(reply: ActorReply, sort: MethodSort): ObservedEnd | undefined {
  if (reply.ok)
    return sort === 'query'
      ? { outcome: 'returned', output: (reply.value as Reply | undefined)?.value }
      : undefined;
  const { code, message: error, details } = reply.error;
  if (details.refused) return sort === 'handler' ? undefined : { outcome: 'refused', error };
  if (code === 'STEP_FAILED') return sort === 'query' ? { outcome: 'failed', error } : undefined;
  return hasCode(reply.error, 'BAD_REQUEST', 'INVALID', 'CONFLICT')
    ? { outcome: 'rejected', error }
    : undefined;
}
