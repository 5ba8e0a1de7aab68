// The stages that store the trace that each invocation continues, and its failure for history. Pure.

import { isTraceparent } from '../../../messaging/telemetry/tracer.ts';
import type { ActorRecord, Ref } from '../../runtime/index.ts';
import { shortMessageOf } from '../effects/user-code.ts';
import { MUTATION_THREW } from '../failures/failed-calls.ts';
import { ATTEMPT_TIMEOUT, policyOf } from '../invocations/retry.ts';
import { traceOfWork, workNameOf, workRefOf } from '../invocations/work.ts';
import { Refusal } from '../record/stored-call.ts';
import { invocationsOf, withFields } from '../record/stored-machine.ts';
import { ATTEMPT } from '../xstate/invoke-identity.ts';
import { LOCAL, localEffect, REPORT, type ReportEvent } from '../xstate/protocol.ts';
import type { Commit, DurableTurn } from './turn.ts';

/** An invocation reports its own error at once. Only the step knows of a timeout. */
export function withFailure(decision: Commit, turn: DurableTurn): Commit {
  const { message, before, definition } = turn;
  const machine = before?.actor.machine;
  if (!machine?.actors) return decision;
  const report = (message.event as ReportEvent)[REPORT];
  if (report?.type === 'error')
    return report.value instanceof Refusal ? decision : failed(decision, turn, report.from, report.value);
  const ref = timedOutAttempt(turn);
  if (ref === undefined || decision.record.actor.machine?.actors?.[ref]?.isInvocation) return decision;
  const error = policyOf(definition.stepper.charts.logicOf(machine, workRefOf(machine, ref)))?.timeout();
  const effects = [localEffect((runtime) => runtime.failed(ref, error)), ...decision.effects];
  return failed({ ...decision, effects }, turn, ref, error);
}

function failed(
  decision: Commit,
  { message, before, definition }: DurableTurn,
  ref: Ref,
  error: unknown,
): Commit {
  const failure = { id: message.id, ...workNameOf(before!, ref, definition), message: shortMessageOf(error) };
  return { ...decision, record: withFields(decision.record, { failure }) };
}

/** A later attempt follows a timer or a crash, so only the record can connect it with its caller. */
export function withTraces(given: Commit, turn: DurableTurn): Commit {
  if (!turn.host.world.tracer) return given;
  const { record, effects } = given;
  const parent = traceOfStep(turn, record);
  const named = turn.definition.stepper.charts.effects;
  const mayHaveSpan = (type: string) => named.has(type) || type === LOCAL || type === MUTATION_THREW;
  const decision = {
    ...given,
    effects: effects.map((one) => (mayHaveSpan(one.type) ? { ...one, traceparent: parent } : one)),
  };
  const { machine } = record.actor;
  if (!machine?.actors) return decision;
  const before = turn.before?.actor;
  const traces = Object.entries(before?.traces ?? {}).filter(([ref]) => {
    const child = machine.actors![Number(ref)];
    return child && !child.status;
  });
  for (const ref of invocationsOf(machine)) {
    const work = workRefOf(machine, ref);
    if (parent && !before?.machine?.actors?.[work]) traces.push([String(work), parent]);
  }
  if (traces.length === 0) return decision;
  return { ...decision, record: withFields(record, { traces: Object.fromEntries(traces) }) };
}

/** The parent of what the step to `after` starts and sends. It need not be sampled. */
export function traceOfStep(turn: DurableTurn, after?: ActorRecord): string | undefined {
  const { actor, message, before, host } = turn;
  if (!host.world.tracer) return undefined;
  const own = actor.span?.traceparent ?? message.traceparent;
  if (isTraceparent(own)) return own;
  if (!before || !after) return undefined;
  const recalled = before.actor.deferred?.find((one) => !after.actor.deferred?.includes(one));
  // The reply to an `askActor` and the timeout of an attempt end an invocation without a message from it.
  const ended = invocationsOf(before.actor.machine).find(
    (ref) => !after.actor.machine?.actors?.[ref]?.isInvocation,
  );
  if (recalled || ended === undefined || message.from !== undefined) return recalled?.traceparent;
  return traceOfWork(before, ended);
}

/** The attempt of `withRetry` whose timeout the message is. */
export function timedOutAttempt({ message: { origin }, before }: DurableTurn): Ref | undefined {
  const machine = before?.actor.machine;
  const timer = origin.type === 'timer' ? machine?.timers?.[origin.deadline] : undefined;
  return timer?.id === ATTEMPT_TIMEOUT ? machine!.actors?.[timer.from]?.children?.[ATTEMPT] : undefined;
}
