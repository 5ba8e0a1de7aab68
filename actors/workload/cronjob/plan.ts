// Plans which Job a CronJob creates and which Jobs it deletes, from the current time and its existing Jobs. Pure.
//
// A Job is named after its scheduled minute, and that time is committed before the Job is requested. Each scheduled
// time therefore gets one Job, whichever host owns the CronJob, and earlier times get none. If several times were
// missed, only the latest one runs.

import type { CronJob, CronJobSpec } from '../../../schemas/workload/cron-job.ts';
import { lastTime, nextTime } from '../../../schemas/workload/schedule.ts';
import { type CreateBackoff, retryAt, sameJson } from '../toolkit.ts';
import type { CronJobsObserved, ObservedCronRun } from './events.ts';

export interface CronContext {
  readonly object: CronJob;
  /** The scheduled time of the most recent Job. */
  readonly lastScheduledAt?: number;
  /** Name of the Job that was requested but that the view has not shown yet. */
  readonly jobToCreate?: string;
  /** Set while the API refuses the Job for `lastScheduledAt`. */
  readonly refusal?: CreateBackoff;
  /** UIDs, by name, of the Jobs to delete. */
  readonly jobsToDelete: Readonly<Record<string, string>>;
  /** The running Jobs. */
  readonly active: readonly { readonly name: string; readonly uid: string }[];
  readonly succeededAt?: number;
  /** Time at which the schedule timer last fired. */
  readonly timerFiredAt: number;
  /** View revision and generation at the last reconcile. */
  readonly viewRevision: number;
  readonly generation: number;
}

const MINUTE_MS = 60_000;

export function planCronJob(before: CronContext, observed: CronJobsObserved, at: number): CronContext {
  const { object, lastScheduledAt, succeededAt = 0, timerFiredAt } = before;
  const { metadata, spec } = object;
  const { jobs } = observed;
  const nameFor = (time: number) => `${metadata.name}-${Math.floor(time / MINUTE_MS)}`;
  const active = jobs.filter(({ end, isTerminating, manual }) => !end && !isTerminating && !manual);
  const requested = jobs.some(({ name }) => name === before.jobToCreate) ? undefined : before.jobToCreate;
  const isBusy = active.length > 0 || requested !== undefined;
  // The timer may have fired on a host whose clock is ahead of this one.
  const now = Math.max(at, timerFiredAt);
  const due = isBusy && spec!.concurrencyPolicy === 'Forbid' ? undefined : dueTime(before, now);
  const refusal = jobs.some(({ name }) => name === nameFor(lastScheduledAt ?? 0))
    ? undefined
    : before.refusal;
  const retried = refusal && isRetryDue(before, refusal, observed, at) ? lastScheduledAt : undefined;
  const time = due ?? retried;
  const jobToCreate = time === undefined ? requested : nameFor(time);
  const newest = due ?? lastScheduledAt;
  const replaced =
    spec!.concurrencyPolicy === 'Replace' ? active.filter(({ name }) => name !== nameFor(newest ?? 0)) : [];
  const lastSuccess = Math.max(
    succeededAt,
    ...jobs.map(({ end, endedAt = 0 }) => (end === 'Complete' ? endedAt : 0)),
  );
  return {
    object,
    ...(newest !== undefined && { lastScheduledAt: newest }),
    ...(jobToCreate !== undefined && { jobToCreate }),
    ...(refusal && { refusal }),
    jobsToDelete: Object.fromEntries(
      [...jobsBeyondHistoryLimit(jobs, spec!), ...replaced].map(({ name, uid }) => [name, uid]),
    ),
    active: active.map(({ name, uid }) => ({ name, uid })),
    ...(lastSuccess > 0 && { succeededAt: lastSuccess }),
    timerFiredAt,
    viewRevision: observed.revision,
    generation: observed.generation,
  };
}

type JobEvent = { readonly type: 'Normal'; readonly reason: string; readonly message: string };

/** The Events for active Jobs that have finished, or that someone other than the CronJob has deleted. */
export function endedJobEvents(
  { active, jobsToDelete }: CronContext,
  { jobs }: CronJobsObserved,
): JobEvent[] {
  const byUid = new Map(jobs.map((job) => [job.uid, job]));
  return active.flatMap(({ name, uid }): JobEvent[] => {
    const { end, isTerminating = true } = byUid.get(uid) ?? {};
    if (end)
      return [
        {
          type: 'Normal',
          reason: 'SawCompletedJob',
          message: `Saw completed job: ${name}, condition: ${end}`,
        },
      ];
    if (!isTerminating || jobsToDelete[name] === uid) return [];
    return [{ type: 'Normal', reason: 'MissingJob', message: `Active job went missing: ${name}` }];
  });
}

/** A refused Job is retried after the backoff or a spec change, but not past its starting deadline. */
function isRetryDue(
  { object, lastScheduledAt = 0, generation }: CronContext,
  refusal: CreateBackoff,
  observed: CronJobsObserved,
  at: number,
): boolean {
  const { suspend, startingDeadlineSeconds = Number.POSITIVE_INFINITY } = object.spec!;
  if (suspend || at > lastScheduledAt + startingDeadlineSeconds * 1_000) return false;
  return at >= retryAt(refusal) || observed.generation !== generation;
}

/** Returns the latest scheduled time that has passed and has no Job yet. */
function dueTime(context: CronContext, at: number): number | undefined {
  const { spec } = context.object;
  const { suspend, startingDeadlineSeconds } = spec!;
  if (suspend) return undefined;
  const oldest = startingDeadlineSeconds === undefined ? 0 : at - startingDeadlineSeconds * 1_000;
  return lastTime(spec!, Math.max(scheduleOrigin(context), oldest), at, scheduleOrigin(context));
}

/** The last scheduled time, or the creation time. */
function scheduleOrigin({ object, lastScheduledAt = 0 }: CronContext): number {
  return Math.max(lastScheduledAt, Date.parse(object.metadata.creationTimestamp ?? '') || 0);
}

/** Returns the next scheduled time, or undefined if there is none or the CronJob is suspended. */
export function nextScheduleTime(context: CronContext, at: number): number | undefined {
  const { spec } = context.object;
  return spec!.suspend ? undefined : nextTime(spec!, at, scheduleOrigin(context));
}

/** Returns the finished Jobs that exceed the history limits. The newest ones are kept. */
function jobsBeyondHistoryLimit(jobs: readonly ObservedCronRun[], spec: CronJobSpec): ObservedCronRun[] {
  const { successfulJobsHistoryLimit = 3, failedJobsHistoryLimit = 1 } = spec;
  const beyond = (end: ObservedCronRun['end'], kept: number) => {
    const ended = jobs.filter((job) => job.end === end && !job.isTerminating);
    ended.sort((left, right) => right.createdAt - left.createdAt);
    return ended.slice(kept);
  };
  return [...beyond('Complete', successfulJobsHistoryLimit), ...beyond('Failed', failedJobsHistoryLimit)];
}

/** True when the observation is current for this CronJob's UID and generation, and changes its context. */
export function needsCronUpdate(context: CronContext, observed: CronJobsObserved, at: number): boolean {
  const { uid, generation } = context.object.metadata;
  if (observed.uid !== uid || observed.generation !== generation || observed.revision < context.viewRevision)
    return false;
  return !sameJson(
    { ...planCronJob(context, observed, at), viewRevision: 0 },
    { ...context, viewRevision: 0 },
  );
}
