// The calls that named timers and schedules make. One that is due joins the actor's deferred events, so it waits for
// its turn as a `send` does. Until it starts, a call that sets or cancels its timer removes it. Pure.

import { taggedJson } from '../../../schemas/custom/tagged-values.ts';
import { type ActorRecord, type DeferredEvent, isClockAhead } from '../../runtime/index.ts';
import type { DurableDefinition, DurableOwner } from '../definition/definition.ts';
import { scheduledEvent, withKernelTimers } from '../lifecycle/kernel-timers.ts';
import { IDLE, NAMED_TIMER } from '../record/stored-call.ts';
import { compact, withFields } from '../record/stored-machine.ts';
import { fromJson } from '../xstate/json.ts';

/** The record with a deferred call in place of this deadline; undefined if that is not due, or makes no call. */
export function withDueCall(
  { actor, definition }: DurableOwner,
  record: ActorRecord,
  deadline: string,
  nowMs: number,
): ActorRecord | undefined {
  const { machine, deferred = [], storedAt } = record.actor;
  const { [deadline]: dueAt = Infinity, ...deadlines } = record.actor.deadlines;
  if (dueAt > nowMs || isClockAhead(storedAt, nowMs)) return undefined;
  const { [deadline]: stored, ...timers } = machine?.timers ?? {};
  const event = stored?.id?.startsWith(NAMED_TIMER)
    ? (fromJson(stored.event, () => {}) as DeferredEvent['event'])
    : scheduledEvent(deadline, definition);
  if (!event) return undefined;
  const timer = stored?.id ?? deadline;
  const { dueAt: pastDate, ...called } = event;
  const call: DeferredEvent = {
    id: `${timer} ${dueAt}`,
    from: actor.key,
    cause: 'reusable',
    timer,
    notes: { dueAt: Math.round(Number(pastDate ?? dueAt)) },
    event: taggedJson(called),
  };
  return withFields(record, {
    deadlines,
    machine: machine && compact({ ...machine, timers }),
    // A schedule whose last call still waits makes no second one, as after an outage.
    deferred: deferred.some((one) => one.timer === timer) ? deferred : [...deferred, call],
  });
}

/** Throws if a call's new state gives a bad schedule or expiry. Its commit would too, and leave the actor stuck. */
export function checkTimersOfState(
  before: ActorRecord,
  storedState: unknown,
  definition: DurableDefinition,
  nowMs: number,
): void {
  const { expireAfter, schedules } = definition.lifecycle ?? {};
  if (!schedules && typeof expireAfter?.idle !== 'function') return;
  const context = { ...before.actor.context, state: storedState, running: undefined };
  const { object, actor } = withFields(before, { value: IDLE, context });
  const status = definition.status!({ value: IDLE, context, object });
  withKernelTimers({ object: { ...object, status }, actor }, definition, { nowMs, isActivity: true });
}

/** Removes the waiting calls of the timers with these IDs. */
export function withoutCallsOf(record: ActorRecord, timers: readonly string[] | undefined): ActorRecord {
  if (!timers || !record.actor.deferred) return record;
  const ids = new Set<string | undefined>(timers);
  const deferred = record.actor.deferred.filter(({ timer }) => !ids.has(timer));
  return withFields(record, { deferred: deferred.length > 0 ? deferred : undefined });
}
