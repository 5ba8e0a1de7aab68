// The decisions on an operator's `retry` and `cancel`. They apply to the work that makes the actor stuck. Pure.
//
// A failed machine continues with the children and timers that it had before its failure. A child keeps its ref, and so
// its idempotency key and the calls that it has made. Timers have stood still meanwhile.

import { EDITED } from '../../../schemas/custom/failures.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import {
  type ActorRecord,
  type BeforeFailure,
  DEADLINE,
  type Decision,
  localDeadlines,
  type Ref,
  type StoredMachine,
  type StuckCause,
} from '../../runtime/index.ts';
import { ATTEMPT_TIMEOUT } from '../invocations/retry.ts';
import { workRefOf } from '../invocations/work.ts';
import { withKernelTimers } from '../lifecycle/kernel-timers.ts';
import { isOutdated } from '../lifecycle/release.ts';
import { RESUME_EFFECTS, upgradeStep } from '../lifecycle/upgrade-record.ts';
import { runOfInvocation } from '../outbox/runs.ts';
import { withoutFailedCalls } from '../record/stored-calls.ts';
import {
  compact,
  hasFailed,
  invocationsOf,
  messageOf,
  outboxOf,
  withFields,
  withOutbox,
} from '../record/stored-machine.ts';
import { RETRY } from '../record/stored-stuck.ts';
import { releasesIn } from '../releases/kind-releases.ts';
import { ATTEMPT } from '../xstate/invoke-identity.ts';
import { localEffect, REPORT, RESTORE_RUNS } from '../xstate/protocol.ts';
import type { Effect, Step } from '../xstate/step.ts';
import { decisionFromStep, noChange, recommitted, storing } from './decide.ts';
import { beforeFailure } from './decide-failures.ts';
import type { Commit, DurableTurn } from './turn.ts';

export const CANCEL = 'actor.cancel';

/** The effect whose parameters are a {@link Repeat}. */
export const REPEAT = 'troupe.repeat';

export interface Repeat {
  readonly causes: readonly StuckCause[];
  /** The entry effects of the active states start again. */
  readonly restartsEffects: boolean;
}

type StepMachine = (turn: DurableTurn) => Decision;

/** The number of pieces of work that the operation applies to. A `cancel` that applies to none of them is refused. */
export function repairableWork(record: ActorRecord, type: string): number {
  const { stuck = [] } = record.actor;
  if (hasFailed(record)) return 1;
  return (type === CANCEL && cancellable(record).length) || stuck.length;
}

/** `past` has the retained versions of the record, if it needs them. Errors: `CONFLICT`. */
export function decideRetry(
  turn: DurableTurn,
  before: ActorRecord,
  past: readonly ActorRecord[] = [],
): Decision {
  if (hasFailed(before)) return continued(turn, before, savedIn(before, past));
  const { stuck: causes, machine } = before.actor;
  if (!causes) return noChange();
  const deadlines = { ...localDeadlines(before.actor, turn.nowMs) };
  const restarts = { ...machine?.restarts };
  for (const { source } of causes) {
    const backOff = source.type === 'attempts' ? backOffOf(machine, source.ref) : undefined;
    if (backOff !== undefined) deadlines[backOff] = turn.nowMs;
    if (source.type === 'invocation') delete restarts[workRefOf(machine, source.ref)];
  }
  const isOfEffect = ({ source }: StuckCause) =>
    source.type === 'effect' || (source.type === 'event' && source.event !== 'related.changed');
  const params: Repeat = { causes, restartsEffects: causes.some(isOfEffect) };
  const record = withFields(before, {
    deadlines,
    machine: machine?.restarts ? { ...machine, restarts } : machine,
  });
  const effects = turn.definition.handlers
    ? causes.flatMap((cause) => failedCallsDropped(before, cause))
    : [];
  return { ...storing(record), effects: [...effects, { type: REPEAT, params }] };
}

/** The attempts of a handler share their calls, so the next one would get the stored exception of a failed call. */
function failedCallsDropped(record: ActorRecord, { source }: StuckCause): Effect[] {
  if (source.type !== 'attempts') return [];
  const run = runOfInvocation(source.ref);
  const logs = outboxOf(record)?.calls?.[run];
  return logs ? [{ type: RESTORE_RUNS, params: { calls: { [run]: withoutFailedCalls(logs) } } }] : [];
}

/** The deadline of a retry machine that waits for its next attempt. */
function backOffOf(machine: StoredMachine | undefined, ref: Ref): string | undefined {
  const timers = Object.entries(machine?.timers ?? {});
  return timers.find(([, { from, id }]) => from === ref && id !== ATTEMPT_TIMEOUT)?.[0];
}

// COMPAT(0.5.0): it keeps the state before a failure only in the history.
function savedIn(record: ActorRecord, past: readonly ActorRecord[]): BeforeFailure {
  const { object, actor } = record;
  if (actor.failedMachine?.before) return actor.failedMachine.before;
  const running = past.findLast(
    (one) => one.object.metadata.uid === object.metadata.uid && !one.actor.machine?.status,
  );
  if (running) return beforeFailure(running, record, running.actor.storedAt ?? 0);
  throw new TroupeError(
    'CONFLICT',
    `${object.kind} "${object.metadata.name}" failed in an earlier release of Troupe, and its history no longer has ` +
      'the state before that; "troupe actor edit --state" continues it with new idempotency keys',
  );
}

function continued(turn: DurableTurn, before: ActorRecord, saved: BeforeFailure): Commit {
  const record = restored(before, saved, turn.nowMs);
  const decision = decisionFromStep(turn, stepTo(record, turn), record);
  const calls = Object.entries(saved.calls ?? {}).map(([run, logs]) => [run, withoutFailedCalls(logs)]);
  const runs = { slots: saved.slots, calls: Object.fromEntries(calls) };
  const repeat: Repeat = { causes: [], restartsEffects: true };
  const effects = [
    ...decision.effects.filter(({ type }) => type !== RESUME_EFFECTS),
    ...(saved.slots || saved.calls ? [{ type: RESTORE_RUNS, params: runs }] : []),
    // Otherwise they would count as restarts after a crash.
    ...invocationsOf(decision.record.actor.machine).map((ref) =>
      localEffect((runtime) => runtime.start(ref)),
    ),
    { type: REPEAT, params: repeat },
  ];
  return { ...decision, object: undefined, effects };
}

function restored(record: ActorRecord, saved: BeforeFailure, nowMs: number): ActorRecord {
  const { sequence, causes, lastReport } = record.actor.machine!;
  const actors = { ...saved.machine.actors };
  const timers = { ...saved.machine.timers };
  const deadlines = {
    ...localDeadlines(record.actor, nowMs),
    ...saved.schedules,
    ...(saved.hasMoved && { [EDITED]: 0 }),
  } as Record<string, number>;
  for (const [id, ms] of Object.entries(saved.remaining)) {
    const timer = timers[id];
    if (timer?.id !== ATTEMPT_TIMEOUT) deadlines[id] = nowMs + ms;
    else {
      // An attempt that was queued gets its whole time when it starts.
      const retry = actors[timer.from]!;
      actors[timer.from] = { ...retry, context: { ...(retry.context as object), isQueued: true } };
      delete timers[id];
    }
  }
  const machine = compact({ ...saved.machine, actors, timers, sequence, causes, lastReport });
  return withFields(record, {
    machine,
    deadlines,
    storedAt: nowMs,
    release: saved.release,
    failedMachine: undefined,
  });
}

/** The step that takes a restored record into this release. */
function stepTo(record: ActorRecord, { definition, host, nowMs }: DurableTurn): Step {
  try {
    if (isOutdated(record, definition))
      return upgradeStep(record, definition, nowMs, releasesIn(host.view, definition));
    return { ...definition.stepper.resume(definition.layout.stateOf(record)), effects: [], arm: new Map() };
  } catch (cause) {
    throw new TroupeError(
      'CONFLICT',
      `the machine cannot continue from before its failure: ${messageOf(cause)}`,
      { cause },
    );
  }
}

/** The invocations, and the retry machines, that make the actor stuck. */
function cancellable({ actor: { stuck = [], machine } }: ActorRecord): Ref[] {
  return [...new Set(stuck.flatMap(({ source }) => ('ref' in source ? workRefOf(machine, source.ref) : [])))];
}

/** Errors: `CONFLICT` if the actor is stuck on something else. */
export function decideCancel(turn: DurableTurn, before: ActorRecord, step: StepMachine): Decision {
  if (hasFailed(before)) return cancelMachine(turn, before, step);
  const refs = cancellable(before);
  const [cause] = before.actor.stuck ?? [];
  if (!cause) return noChange();
  if (refs.length === 0) {
    const text = `cancel applies to invocations, handlers and machines, not to a stuck ${cause.source.type}`;
    throw new TroupeError('CONFLICT', `${text}; "troupe actor edit" changes its state`);
  }
  const decision = refs.reduce((done, ref) => cancelWork(turn, done, ref, step), storing(before));
  return hasFailed(decision.record) ? givenUp(decision, turn) : decision;
}

/** The failed invocation takes an `onError` that a later release has added. Otherwise the machine stays stopped. */
function cancelMachine(turn: DurableTurn, before: ActorRecord, step: StepMachine): Commit {
  const { ref, machine } = before.actor.failedMachine?.before ?? {};
  const cancelled = () => {
    const retried = step({ ...turn, message: { ...turn.message, event: { type: RETRY } } }) as Commit;
    return cancelWork(turn, retried, workRefOf(machine, ref!), step);
  };
  const decision = ref === undefined ? undefined : orElse(undefined, cancelled);
  if (decision?.record.actor.event?.type === CANCEL && !hasFailed(decision.record)) return decision;
  const event = { id: turn.message.id, type: CANCEL };
  return givenUp(storing(withFields(recommitted(before, turn.nowMs), { event })), turn);
}

/** A failed machine does not expire, so its timers of `expireAfter` may start only now. */
function givenUp(decision: Commit, { definition, nowMs }: DurableTurn): Commit {
  const failedMachine = {
    ...decision.record.actor.failedMachine!,
    before: undefined,
    isCancelled: true as const,
  };
  const record = withFields(decision.record, { failedMachine });
  const deadlines = orElse(record.actor.deadlines, () => withKernelTimers(record, definition, { nowMs }));
  return { ...decision, record: withFields(record, { deadlines }) };
}

/** Adds the step in which the work fails. A retry machine that waits first begins an attempt, which never runs. */
function cancelWork(turn: DurableTurn, earlier: Commit, ref: Ref, step: StepMachine): Commit {
  const then = (done: Commit, message: Partial<DurableTurn['message']>, fields = {}): Commit => {
    const before = withOutbox(withFields(done.record, fields), outboxOf(turn.before));
    const next = step({ ...turn, before, message: { ...turn.message, ...message } });
    return next.record ? { ...next, record: next.record, effects: [...done.effects, ...next.effects] } : done;
  };
  let decision = earlier;
  const deadline = backOffOf(decision.record.actor.machine, ref);
  if (deadline !== undefined) {
    const deadlines = { ...decision.record.actor.deadlines, [deadline]: 0 };
    decision = then(
      decision,
      { origin: { type: 'timer', deadline }, event: { type: DEADLINE } },
      { deadlines },
    );
  }
  const { object, actor } = decision.record;
  const from = actor.machine?.actors?.[ref]?.children?.[ATTEMPT] ?? ref;
  const value = new TroupeError('CONFLICT', 'cancelled by an operator', { details: { cancelled: true } });
  const event = { type: CANCEL, [REPORT]: { type: 'error', from, value, id: `${turn.message.id} ${from}` } };
  return then(decision, { origin: { type: 'report', uid: object.metadata.uid }, event });
}
