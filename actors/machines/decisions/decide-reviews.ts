// Compares the last run of a handler with the calls that all of its runs have made (failures/reviews.ts). Pure.

import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { ActorRecord } from '../../runtime/index.ts';
import type { CallNote } from '../definition/outbox-protocol.ts';
import { shortMessageOf } from '../effects/user-code.ts';
import { listing } from '../failures/reviews.ts';
import { failedRunOf, sentCallOf } from '../handlers/failed-runs.ts';
import { runOfInvocation } from '../outbox/runs.ts';
import { appliedCalls, errorIn, isRefused, type ListedCall } from '../record/applied-calls.ts';
import { type CallEnd, HANDLER, handlersContextOf, type RunningCall } from '../record/stored-call.ts';
import { type CallLogs, resultOfCall } from '../record/stored-calls.ts';
import { outboxOf } from '../record/stored-machine.ts';
import type { Commit, DurableTurn } from './turn.ts';

/** For the step in which a handler returns or refuses. */
export function withReviews(decision: Commit, running: RunningCall, turn: DurableTurn): Commit {
  const before = turn.before!;
  const run = runOfInvocation(before.actor.machine!.children![HANDLER]!);
  const logs = outboxOf(before)?.calls?.[run];
  const { attempt } = turn.memory;
  const hasRefused = handlersContextOf(decision.record).ended?.error !== undefined;
  const { made, outdated } = attempt ?? {};
  const repeated = outdated ? new Set([...made!].filter((name) => !outdated.has(name))) : made;
  const skipped = appliedCalls(logs, repeated);
  const failed = unawaitedCalls(attempt?.notes ?? [], run, logs, hasRefused);
  const lost = lostCalls(attempt?.notes ?? []);
  if (skipped.length + failed.length + lost.length === 0) return decision;
  const work = workOf(before, running, turn);
  const effects = [...decision.effects];
  if (skipped.length > 0) effects.push(listing(turn, work, 'SkippedCall', skipped));
  if (failed.length > 0) effects.push(listing(turn, work, 'UnawaitedCall', failed));
  if (lost.length > 0) effects.push(listing(turn, work, 'PartlyApplied', lost));
  return { ...decision, effects };
}

/** For a step after which no call runs. An operator's edit of the state value can have dropped one. */
export function withDroppedCall(decision: Commit, turn: DurableTurn): Commit {
  const before = turn.before!;
  if (before.actor.machine?.children?.[HANDLER] === undefined) return decision;
  const calls = appliedCalls(failedRunOf(before).calls);
  if (calls.length === 0) return decision;
  const work = workOf(before, handlersContextOf(before).running ?? { type: '' }, turn);
  return { ...decision, effects: [...decision.effects, listing(turn, work, 'PartlyApplied', calls)] };
}

/** True if the handler has thrown the error of a call, and has a call whose outcome no later run can get. */
export function hasLostOutcome({ memory }: DurableTurn, end: CallEnd): boolean {
  const isLost = ({ error }: CallNote) => error instanceof TroupeError && error.details.lost === true;
  return end.error?.quotesOtherActor === true && memory.attempt?.notes.some(isLost) === true;
}

function workOf(before: ActorRecord, running: RunningCall, { message }: DurableTurn) {
  return { ...sentCallOf(before, running), id: `${message.id} ${outboxOf(before)?.sequence ?? 0}` };
}

/** The calls that were on their way when an earlier run stopped, and may have failed without anybody seeing it. */
function lostCalls(notes: readonly CallNote[]): ListedCall[] {
  const calls: ListedCall[] = [];
  for (const { label, error, isQuery } of notes) {
    if (isQuery || !hasCode(error, 'TIMEOUT') || !error.details.lost || error.details.applied) continue;
    calls.push({ label, outcome: 'unknown', message: shortMessageOf(error) });
  }
  return calls;
}

/** A refusal can be committed before its note has it. One that arrives later is listed by decide-outbox.ts. */
function unawaitedCalls(
  notes: readonly CallNote[],
  run: string,
  logs: CallLogs | undefined,
  hasRefused: boolean,
): ListedCall[] {
  const calls: ListedCall[] = [];
  for (const { name, label, error: given, isQuery, isAwaited, isLate } of notes) {
    if (isQuery || (given && isAwaited && !isLate)) continue;
    const result = name === undefined ? undefined : resultOfCall(logs, { run, name, index: 0 });
    const error = result ? errorIn(result) : !hasCode(given, 'TIMEOUT') && given;
    if (error && !(hasRefused && isAwaited && isRefused(error)))
      calls.push({ label, outcome: 'failed', message: shortMessageOf(error) });
  }
  return calls;
}
