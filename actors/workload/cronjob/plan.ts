// What a CronJob makes of the time and of its Jobs: which one is to be made, and which are to go. Pure.
//
// A Job is called by the minute that it is for, and that minute is stored here before the Job is asked for. So there is
// one Job for a time, whoever holds the CronJob, and none for a time before that. Of several that were missed the last
// one counts.

import { sameJson } from '../../../schemas/same-json.ts';
import type { CronJob, CronJobSpec } from '../../../schemas/workload/cron-job.ts';
import { lastTime, nextTime } from '../../../schemas/workload/schedule.ts';
import { type Refusal, retryAt } from '../back-off.ts';
import type { CronSeen, RunSeen } from './events.ts';

export interface CronContext {
  readonly object: CronJob;
  /** The time of its schedule that the last Job was made for. */
  readonly madeFor?: number;
  /** The Job that was asked for and that no view has shown yet. */
  readonly making?: string;
  /** Set while the API refuses the Job for `madeFor`. */
  readonly refusal?: Refusal;
  /** Uids, by name, of Jobs that are to go. */
  readonly ending: Readonly<Record<string, string>>;
  /** Jobs that run. */
  readonly active: readonly { readonly name: string; readonly uid: string }[];
  readonly succeededAt?: number;
  /** When the clock last said that it is time. */
  readonly wokenAt: number;
  /** Of the view, and of this object, when the Jobs were last seen. */
  readonly seenAt: number;
  readonly generation: number;
}

const MINUTE_MS = 60_000;

export function planOf(before: CronContext, seen: CronSeen, at: number): CronContext {
  const { object, madeFor, succeededAt = 0, wokenAt } = before;
  const { metadata, spec } = object;
  const { jobs } = seen;
  const nameFor = (time: number) => `${metadata.name}-${Math.floor(time / MINUTE_MS)}`;
  const active = jobs.filter(({ end, leaving, manual }) => !end && !leaving && !manual);
  const asked = jobs.some(({ name }) => name === before.making) ? undefined : before.making;
  const isBusy = active.length > 0 || asked !== undefined;
  // The clock of the host that was woken may be ahead of this one.
  const now = Math.max(at, wokenAt);
  const due = isBusy && spec!.concurrencyPolicy === 'Forbid' ? undefined : dueTime(before, now);
  const refusal = jobs.some(({ name }) => name === nameFor(madeFor ?? 0)) ? undefined : before.refusal;
  const retried = refusal && isRetryDue(before, refusal, seen, at) ? madeFor : undefined;
  const time = due ?? retried;
  const making = time === undefined ? asked : nameFor(time);
  const newest = due ?? madeFor;
  const replaced =
    spec!.concurrencyPolicy === 'Replace' ? active.filter(({ name }) => name !== nameFor(newest ?? 0)) : [];
  const lastSuccess = Math.max(
    succeededAt,
    ...jobs.map(({ end, endedAt = 0 }) => (end === 'Complete' ? endedAt : 0)),
  );
  return {
    object,
    ...(newest !== undefined && { madeFor: newest }),
    ...(making !== undefined && { making }),
    ...(refusal && { refusal }),
    ending: Object.fromEntries([...surplusOf(jobs, spec!), ...replaced].map(({ name, uid }) => [name, uid])),
    active: active.map(({ name, uid }) => ({ name, uid })),
    ...(lastSuccess > 0 && { succeededAt: lastSuccess }),
    wokenAt,
    seenAt: seen.revision,
    generation: seen.generation,
  };
}

/** A refused Job is retried after the back-off or a change of the spec, but not past its starting deadline. */
function isRetryDue(
  { object, madeFor = 0, generation }: CronContext,
  refusal: Refusal,
  seen: CronSeen,
  at: number,
): boolean {
  const { suspend, startingDeadlineSeconds = Number.POSITIVE_INFINITY } = object.spec!;
  if (suspend || at > madeFor + startingDeadlineSeconds * 1_000) return false;
  return at >= retryAt(refusal) || seen.generation !== generation;
}

/** The last time that has come and that no Job was made for. */
function dueTime(context: CronContext, at: number): number | undefined {
  const { spec } = context.object;
  const { suspend, startingDeadlineSeconds } = spec!;
  if (suspend) return undefined;
  const oldest = startingDeadlineSeconds === undefined ? 0 : at - startingDeadlineSeconds * 1_000;
  return lastTime(spec!, Math.max(originOf(context), oldest), at, originOf(context));
}

/** The last scheduled time, or the creation time. */
function originOf({ object, madeFor = 0 }: CronContext): number {
  return Math.max(madeFor, Date.parse(object.metadata.creationTimestamp ?? '') || 0);
}

/** When it is to look at the clock again; undefined: not for now. */
export function dueAt(context: CronContext, at: number): number | undefined {
  const { spec } = context.object;
  return spec!.suspend ? undefined : nextTime(spec!, at, originOf(context));
}

/** The oldest of those that have ended, beyond those that are kept. */
function surplusOf(jobs: readonly RunSeen[], spec: CronJobSpec): RunSeen[] {
  const { successfulJobsHistoryLimit = 3, failedJobsHistoryLimit = 1 } = spec;
  const beyond = (end: RunSeen['end'], kept: number) => {
    const ended = jobs.filter((job) => job.end === end && !job.leaving);
    ended.sort((left, right) => right.createdAt - left.createdAt);
    return ended.slice(kept);
  };
  return [...beyond('Complete', successfulJobsHistoryLimit), ...beyond('Failed', failedJobsHistoryLimit)];
}

/** True when this is about the very CronJob as it is now, and something follows from it. */
export function isNews(context: CronContext, seen: CronSeen, at: number): boolean {
  const { uid, generation } = context.object.metadata;
  if (seen.uid !== uid || seen.generation !== generation || seen.revision < context.seenAt) return false;
  return !sameJson({ ...planOf(context, seen, at), seenAt: 0 }, { ...context, seenAt: 0 });
}
