// Describes Jobs and CronJobs in kubectl's layout.
import { jobDuration, selectorText } from '../../schemas/columns/workloads.ts';
import type { Event } from '../../schemas/event.ts';
import { controllerOf } from '../../schemas/owner.ts';
import type { CronJob } from '../../schemas/workload/cron-job.ts';
import type { Job } from '../../schemas/workload/job.ts';
import { describeEvents } from './events.ts';
import { describeTemplate } from './workload.ts';
import type { DescribeWriter } from './writer.ts';

const UNSET = '<unset>';

export function describeJob(page: DescribeWriter, job: Job, events: readonly Event[] | undefined): void {
  const { metadata, spec, status = {} } = job;
  page.field(0, 'Name', metadata.name);
  page.field(0, 'Namespace', metadata.namespace);
  page.field(0, 'Selector', selectorText(job));
  page.map('Labels', metadata.labels);
  page.annotations(metadata.annotations);
  const owner = controllerOf(job);
  if (owner) page.field(0, 'Controlled By', `${owner.kind}/${owner.name}`);
  const sizes = {
    Parallelism: spec!.parallelism,
    Completions: spec!.completions ?? UNSET,
    'Completion Mode': spec!.completionMode,
    Suspend: spec!.suspend,
    'Backoff Limit': spec!.backoffLimit,
    'TTL Seconds After Finished': spec!.ttlSecondsAfterFinished,
  };
  for (const [name, value] of Object.entries(sizes)) if (value !== undefined) page.field(0, name, value);
  const { startTime, completionTime, active = 0, ready = 0, succeeded = 0, failed = 0 } = status;
  if (startTime) page.field(0, 'Start Time', page.time(startTime));
  if (completionTime) {
    page.field(0, 'Completed At', page.time(completionTime));
    page.field(0, 'Duration', jobDuration(job, 0));
  }
  const { activeDeadlineSeconds } = spec!;
  if (activeDeadlineSeconds !== undefined)
    page.field(0, 'Active Deadline Seconds', `${activeDeadlineSeconds}s`);
  const counts = `${active} Active (${ready} Ready) / ${succeeded} Succeeded / ${failed} Failed`;
  page.field(0, 'Pods Statuses', counts);
  if (spec!.completionMode === 'Indexed')
    page.field(0, 'Completed Indexes', truncateIndexes(status.completedIndexes));
  describeTemplate(page, spec!.template);
  describeEvents(page, events);
}

export function describeCronJob(
  page: DescribeWriter,
  cronJob: CronJob,
  events: readonly Event[] | undefined,
): void {
  const { metadata, spec, status = {} } = cronJob;
  const { startingDeadlineSeconds: deadline, suspend, jobTemplate } = spec!;
  const { parallelism, completions, activeDeadlineSeconds, template } = jobTemplate.spec;
  page.field(0, 'Name', metadata.name);
  page.field(0, 'Namespace', metadata.namespace);
  page.map('Labels', metadata.labels);
  page.annotations(metadata.annotations);
  page.field(0, 'Schedule', spec!.schedule);
  page.field(0, 'Concurrency Policy', spec!.concurrencyPolicy);
  page.field(0, 'Suspend', suspend ? 'True' : 'False');
  page.field(0, 'Time Zone', spec!.timeZone ?? UNSET);
  page.field(0, 'Successful Job History Limit', spec!.successfulJobsHistoryLimit ?? UNSET);
  page.field(0, 'Failed Job History Limit', spec!.failedJobsHistoryLimit ?? UNSET);
  page.field(0, 'Starting Deadline Seconds', deadline === undefined ? UNSET : `${deadline}s`);
  page.field(0, 'Selector', UNSET);
  page.field(0, 'Parallelism', parallelism ?? UNSET);
  page.field(0, 'Completions', completions ?? UNSET);
  if (activeDeadlineSeconds !== undefined)
    page.field(0, 'Active Deadline Seconds', `${activeDeadlineSeconds}s`);
  describeTemplate(page, template);
  const { lastScheduleTime, active = [] } = status;
  page.field(0, 'Last Schedule Time', lastScheduleTime ? page.time(lastScheduleTime) : UNSET);
  page.field(0, 'Active Jobs', active.map(({ name }) => name).join(', ') || '<none>');
  describeEvents(page, events);
}

/** A list of indexes is truncated at the first comma after this many characters. */
const MAX_INDEXES_LENGTH = 50;

function truncateIndexes(indexes = ''): string {
  const end = indexes.indexOf(',', MAX_INDEXES_LENGTH);
  return end < 0 ? indexes || '<none>' : `${indexes.slice(0, end)},...`;
}
