// The stage that keeps what an operator needs of failed work: the cause of a machine's failure with the state to
// continue from, and the time since which the attempts of a retry policy have failed. Pure.

import { workName } from '../../../schemas/custom/work-names.ts';
import { sameJson } from '../../../schemas/json.ts';
import { timestamp } from '../../../schemas/time.ts';
import {
  type ActorRecord,
  type BeforeFailure,
  type FailedMachine,
  localDeadlines,
  type Ref,
} from '../../runtime/index.ts';
import { shortMessageOf } from '../effects/user-code.ts';
import { policyOf } from '../invocations/retry.ts';
import { workNameOf, workRefOf } from '../invocations/work.ts';
import { isExpiry, isKernelTimer } from '../lifecycle/kernel-timers.ts';
import { callsAtFailure } from '../outbox/late-calls.ts';
import { RECALL } from '../record/stored-deferred.ts';
import { compact, outboxOf, timerEventType, withFields } from '../record/stored-machine.ts';
import { framesOf, STUCK_AFTER_MS } from '../record/stored-stuck.ts';
import { localEffect, REPORT, type ReportEvent } from '../xstate/protocol.ts';
import type { Effect } from '../xstate/step.ts';
import { withHeldCalls } from './decide-outbox.ts';
import { timedOutAttempt } from './decide-work.ts';
import type { Commit, DurableTurn } from './turn.ts';

export function withFailedWork(decision: Commit, turn: DurableTurn): Commit {
  const { machine } = decision.record.actor;
  if (machine?.status === 'error') return withFailedMachine(decision, turn);
  return machine?.actors && turn.before?.actor.machine?.actors
    ? withFailingAttempts(decision, turn)
    : decision;
}

function withFailedMachine(decision: Commit, turn: DurableTurn): Commit {
  const { record } = decision;
  const failedMachine = turn.before?.actor.failedMachine;
  const isKnown = failedMachine && turn.before!.actor.machine?.status === 'error';
  return {
    ...decision,
    record: withFields(record, { failedMachine: isKnown ? failedMachine : failureOf(decision, turn) }),
  };
}

function failureOf({ record, effects }: Commit, turn: DurableTurn): FailedMachine {
  const { before, message, definition, nowMs } = turn;
  const since = timestamp(nowMs);
  if (!before || before.actor.machine?.status === 'error') return { since };
  const ref = failedAttempt(turn)?.ref;
  const { origin, event } = message;
  const trigger =
    origin.type === 'timer' ? workName(timerEventType(before.actor.machine, origin.deadline)) : event.type;
  return compact({
    since,
    stack: framesOf((effects as readonly Effect[]).find(({ thrown }) => thrown !== undefined)?.thrown),
    release: definition.announced().id,
    name: ref === undefined ? trigger : workNameOf(before, ref, definition).name,
    before: { ...beforeFailure(withHeldCalls(before, turn), record, nowMs), ref },
  });
}

/** `before` is the last version in which the machine was running, and `nowMs` the time of its failure. */
export function beforeFailure(before: ActorRecord, failed: ActorRecord, nowMs: number): BeforeFailure {
  const { machine, release, value } = before.actor;
  const outbox = outboxOf(before);
  const deadlines = Object.entries(localDeadlines(before.actor, nowMs));
  const timers = deadlines.filter(([id]) => !isKernelTimer(id) && id !== RECALL);
  const schedules = deadlines.filter(([id]) => isKernelTimer(id) && !isExpiry(id));
  return {
    machine: { ...machine, restarts: undefined, lastReport: undefined, causes: undefined },
    remaining: Object.fromEntries(timers.map(([id, at]) => [id, Math.max(0, at - nowMs)])),
    schedules: schedules.length > 0 ? Object.fromEntries(schedules) : undefined,
    release,
    slots: outbox?.slots,
    calls: callsAtFailure(outbox),
    hasMoved: sameJson(value, failed.actor.value) ? undefined : true,
  };
}

function withFailingAttempts(decision: Commit, turn: DurableTurn): Commit {
  const { before, definition, memory, nowMs } = turn;
  const actors = decision.record.actor.machine?.actors;
  if (!actors || !before?.actor.machine?.actors) return decision;
  const failed = failedAttempt(turn);
  if (!failed && !before.actor.failingSince) return decision;
  const work = failed && workRefOf(before.actor.machine, failed.ref);
  const known = Object.entries({ ...(failed && { [work!]: nowMs }), ...before.actor.failingSince });
  const active = known.filter(([ref]) => actors[Number(ref)] && !actors[Number(ref)]!.status);
  const failingSince = active.length > 0 ? Object.fromEntries(active) : undefined;
  const record = withFields(decision.record, { failingSince });
  if (!failed || nowMs - (failingSince?.[work!] ?? nowMs) < STUCK_AFTER_MS) return { ...decision, record };
  const { name } = workNameOf(before, failed.ref, definition);
  const found = {
    reason: 'KeepsFailing',
    name,
    text: shortMessageOf(failed.error),
    thrown: failed.error,
  } as const;
  const mark = localEffect(() => memory.stuck.mark({ type: 'attempts', ref: work! }, found));
  return { ...decision, record, effects: [...decision.effects, mark] };
}

/** The running invocation whose error or timeout the message is. */
function failedAttempt(turn: DurableTurn): { readonly ref: Ref; readonly error: unknown } | undefined {
  const { message, before, definition } = turn;
  const machine = before?.actor.machine;
  const report = (message.event as ReportEvent)[REPORT];
  if (report?.type === 'error')
    return machine?.actors?.[report.from] && { ref: report.from, error: report.value };
  const ref = timedOutAttempt(turn);
  const policy =
    ref === undefined
      ? undefined
      : policyOf(definition.stepper.charts.logicOf(machine, workRefOf(machine, ref)));
  return policy && { ref: ref!, error: policy.timeout() };
}
