// The timers that the kernel keeps for a user's actor, besides those of its machine: deletion, expiry and schedules.
// They are stored among the record's deadlines. Pure.

import type { AnyEventObject } from 'xstate';
import { sha256 } from '../../../messaging/system/digest.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { latestFirst, type Releases } from '../../../schemas/custom/releases.ts';
import { taggedText } from '../../../schemas/custom/tagged-values.ts';
import { orElse } from '../../../schemas/errors.ts';
import { nextTimeOrMonthEnd } from '../../../schemas/workload/month-end.ts';
import type { ActorRecord } from '../../runtime/index.ts';
import type { DurableDefinition } from '../definition/definition.ts';
import { checkCron, durationMs, valueFor } from '../definition/lifecycle-options.ts';
import { withNewFields } from '../record/stored-call.ts';
import { outboxOf } from '../record/stored-machine.ts';
import { isFinalState } from '../xstate/declarations.ts';
import { readStored } from '../xstate/json.ts';
import { hasUnfinishedWork } from './unfinished-work.ts';

const DELETE = 'troupe.expire.self';
const IDLE = 'troupe.expire.idle';
const FINAL = 'troupe.expire.final';
/** Followed by the name, the schedule and the zone, so that a changed schedule is a new timer. */
const SCHEDULE = 'troupe.schedule.';

export function isExpiry(id: string): boolean {
  return id === DELETE || id === IDLE || id === FINAL;
}

export function isKernelTimer(id: string): boolean {
  return isExpiry(id) || id.startsWith(SCHEDULE);
}

/** The ID of a timer that deletes the actor and is due. */
export function dueExpiry({ actor: { deadlines } }: ActorRecord, nowMs: number): string | undefined {
  return [DELETE, IDLE, FINAL].find((id) => (deadlines[id] ?? Infinity) <= nowMs);
}

/**
 * False if the timer of `expireAfter` is due, and the actor with this key must stay. No step ends a stuck cause or the
 * delivery of a message, so {@link withKernelTimers} sets the timer again at once for those.
 */
export function mayExpire(
  id: string,
  record: ActorRecord,
  definition: DurableDefinition,
  key: string,
): boolean {
  if (id === DELETE) return true;
  const hasOwnMessage = outboxOf(record)?.messages?.some((message) => 'to' in message && message.to === key);
  if (id === IDLE && (hasOwnMessage || record.actor.stuck)) return false;
  return !hasUnfinishedWork(record, definition);
}

/** The event of a schedule's timer; undefined if the kind no longer has the schedule. */
export function scheduledEvent(id: string, { lifecycle }: DurableDefinition): AnyEventObject | undefined {
  const schedules = Object.entries(lifecycle?.schedules ?? {});
  return schedules.find(([name]) => id.startsWith(`${SCHEDULE}${name} (`))?.[1].event;
}

/** By the name of each schedule, a digest of its event. With it, a later release recognises a renamed schedule. */
export function scheduleEvents({ lifecycle }: DurableDefinition): Record<string, string> | undefined {
  if (!lifecycle?.schedules) return undefined;
  const digests = Object.entries(lifecycle.schedules).map(([name, { event }]) => [
    name,
    sha256(orElse(undefined, () => taggedText(event)) ?? event.type).slice(0, 8),
  ]);
  return Object.fromEntries(digests);
}

interface Cause {
  readonly nowMs: number;
  /** A client or another actor caused the commit. */
  readonly isActivity?: boolean;
  readonly deletesSelf?: boolean;
  /** The deadlines were set by a clock that was ahead, and have been shifted to this one. */
  readonly wereShifted?: boolean;
  readonly releases?: Releases;
}

/** The deadlines that a record should have. Those of the machine are kept. Throws for a bad duration or schedule. */
export function withKernelTimers(
  record: ActorRecord,
  definition: DurableDefinition,
  { nowMs, isActivity, deletesSelf, wereShifted, releases = { started: [] } }: Cause,
): Record<string, number> {
  const { object, actor } = record;
  const before = actor.deadlines;
  const deadlines = Object.fromEntries(Object.entries(before).filter(([id]) => !isKernelTimer(id)));
  if (object.metadata.deletionTimestamp !== undefined) return deadlines;
  if (deletesSelf || DELETE in before) deadlines[DELETE] = before[DELETE] ?? nowMs;
  const { expireAfter, schedules } = definition.lifecycle ?? {};
  if (!expireAfter && !schedules) return deadlines;
  const stored = definition.layout.stateOf(record);
  const context = definition.layout.readContext(stored.context);
  const own = definition.handlers && {
    state: withNewFields(context, readStored(definition.handlers.initial)),
  };
  const state = { ...stored, context, object, id: idOf(object), ...own };
  const isFinal = actor.machine?.status !== undefined || isFinalState(definition.machine.root, actor.value);
  const expire = (id: string, name: 'idle' | 'final', kept: number | undefined) => {
    const duration = valueFor(expireAfter?.[name], state);
    if (duration === undefined) return;
    const at = kept ?? nowMs + durationMs(duration, `expireAfter.${name}`);
    // A time that is set stays, or else each run of a schedule would keep its actor.
    if (kept !== undefined || !hasUnfinishedWork(record, definition)) deadlines[id] = at;
  };
  expire(IDLE, 'idle', isActivity ? undefined : before[IDLE]);
  if (isFinal) expire(FINAL, 'final', before[FINAL]);
  for (const [name, options] of Object.entries(isFinal ? {} : (schedules ?? {}))) {
    const schedule = valueFor(options.cron, state);
    if (schedule === undefined) continue;
    const timeZone = valueFor(options.timeZone, state) ?? 'UTC';
    const id = `${SCHEDULE}${name} (${schedule}, ${timeZone})`;
    if (!(id in before)) checkCron(schedule, timeZone, `schedules.${name}`);
    const createdAt = Date.parse(object.metadata.creationTimestamp!);
    // A shifted time is rounded up to a scheduled one. Starting from now could repeat a run that has just fired.
    const after = before[id] === undefined ? nowMs : wereShifted ? Math.ceil(before[id]) - 1 : undefined;
    const at =
      after === undefined ? before[id] : nextTimeOrMonthEnd({ schedule, timeZone }, after, createdAt);
    if (at !== undefined) deadlines[id] = at;
  }
  const dropped = Object.keys(before).filter((id) => id.startsWith(SCHEDULE) && !(id in deadlines));
  if (!dropped.some((id) => before[id]! <= nowMs)) return deadlines;
  const added = Object.keys(deadlines).filter((id) => id.startsWith(SCHEDULE) && !(id in before));
  for (const [id, former] of continuedSchedules(dropped, added, definition, releases))
    if (before[former]! <= nowMs) deadlines[id] = before[former]!;
  return deadlines;
}

/**
 * By the ID of an added timer, the dropped one that it continues. That has the same name or, if the kind has lost its
 * name, the same event or the same times. Closer matches are paired first.
 */
function continuedSchedules(
  dropped: readonly string[],
  added: readonly string[],
  definition: DurableDefinition,
  releases: Releases,
): Map<string, string> {
  const events = scheduleEvents(definition) ?? {};
  const known = Object.assign(
    {},
    ...latestFirst(releases)
      .map((one) => one.schedules)
      .reverse(),
    events,
  );
  const nameOf = (id: string) => id.slice(SCHEDULE.length, id.lastIndexOf(' ('));
  const timesOf = (id: string) => id.slice(id.lastIndexOf(' ('));
  const eventOf = (id: string) => known[nameOf(id)];
  const unpaired = new Set(dropped);
  const pairs = new Map<string, string>();
  for (const keyOf of [nameOf, (id: string) => eventOf(id) + timesOf(id), eventOf, timesOf])
    for (const former of unpaired) {
      const id = added.find((one) => !pairs.has(one) && keyOf(one) === keyOf(former));
      if (id) pairs.set(id, former);
      // A schedule that is turned off keeps its name, and no other one continues it.
      if (id || Object.hasOwn(events, nameOf(former))) unpaired.delete(former);
    }
  return pairs;
}
