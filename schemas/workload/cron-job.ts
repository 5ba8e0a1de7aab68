// The CronJob kind, batch/v1, which runs Jobs on a schedule.

import type * as t from 'io-ts';
import { checkAnnotationPlaces } from '../annotation-places.ts';
import { age, name } from '../columns/column.ts';
import { WORKLOAD_COLUMNS } from '../columns/workloads.ts';
import type { Findings } from '../findings.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { checkAnnotations, checkLabels, NOT_NEGATIVE } from '../metadata-rules.ts';
import { type KubeObject, objectOf, templateMeta } from '../object.ts';
import { objectReference } from '../references.ts';
import { choice, flag, int32, int64, text, time } from '../scalars.ts';
import { list, struct } from '../shape.ts';
import { checkJobSpec, setJobTemplateDefaults } from './job-rules.ts';
import { jobSpec } from './job-spec.ts';
import { checkSchedule, isTimeZone } from './schedule.ts';

/** Leaves room for the suffix of its Jobs' names: a hyphen and ten digits. */
const MAX_NAME = 52;

const jobTemplate = struct(
  'JobTemplateSpec',
  { spec: meta(jobSpec, 'What each Job runs.') },
  { metadata: meta(templateMeta, 'Labels and annotations for each Job.') },
);

const cronJobSpec = struct(
  'CronJobSpec',
  {
    jobTemplate: meta(jobTemplate, 'Template for each Job.'),
    schedule: meta(text, 'A cron schedule, such as `0 3 * * MON`, `@daily` or `@every 90m`.'),
  },
  {
    concurrencyPolicy: meta(choice('Allow', 'Forbid', 'Replace'), {
      description: 'Whether a new Job runs alongside an active one, waits for it or replaces it.',
      default: 'Allow',
    }),
    failedJobsHistoryLimit: meta(int32, { description: 'Number of failed Jobs to retain.', default: 1 }),
    startingDeadlineSeconds: meta(int64, 'Seconds after which a missed run is skipped.'),
    successfulJobsHistoryLimit: meta(int32, {
      description: 'Number of successful Jobs to retain.',
      default: 3,
    }),
    suspend: meta(flag, { description: 'If true, no new Jobs are started.', default: false }),
    timeZone: meta(text, 'Time zone of the schedule, such as `Europe/Berlin`. Default: UTC.'),
  },
);

const cronJobStatus = struct(
  'CronJobStatus',
  {},
  {
    active: meta(list(objectReference), { description: 'Currently running Jobs.', listType: 'atomic' }),
    lastScheduleTime: meta(time, 'When a Job was last scheduled.'),
    lastSuccessfulTime: meta(time, 'When a Job last completed.'),
  },
);

export type CronJobSpec = t.TypeOf<typeof cronJobSpec>;
export type CronJobStatus = t.TypeOf<typeof cronJobStatus>;
export type CronJob = KubeObject<CronJobSpec, CronJobStatus>;

export const cronJobKind: Kind<'cronjobs', CronJob> = {
  kind: 'CronJob',
  apiVersion: 'batch/v1',
  plural: 'cronjobs',
  singular: 'cronjob',
  shortNames: ['cj'],
  namespaced: true,
  categories: ['all'],
  columns: [name, ...WORKLOAD_COLUMNS.cronJob, age, ...WORKLOAD_COLUMNS.template],
  codec: meta(objectOf('CronJob', 'batch/v1', cronJobSpec, cronJobStatus), 'Runs Jobs on a schedule.'),
  defaults: setCronJobDefaults,
  rules: checkCronJob,
};

function setCronJobDefaults(cronJob: CronJob): CronJob {
  const spec = cronJob.spec!;
  spec.concurrencyPolicy ||= 'Allow';
  spec.suspend ??= false;
  spec.successfulJobsHistoryLimit ??= 3;
  spec.failedJobsHistoryLimit ??= 1;
  setJobTemplateDefaults(spec.jobTemplate.spec);
  return cronJob;
}

function checkCronJob({ metadata, spec }: CronJob, findings: Findings): void {
  if (metadata.name.length > MAX_NAME) {
    findings.invalid('metadata.name', metadata.name, `must be no more than ${MAX_NAME} characters`);
  }
  const { schedule, timeZone, jobTemplate: template } = spec!;
  if (schedule) checkSchedule(schedule, 'spec.schedule', findings);
  if (timeZone === '') findings.invalid('spec.timeZone', timeZone, 'must be nil or non-empty string');
  else if (timeZone && !isTimeZone(timeZone)) {
    findings.invalid('spec.timeZone', timeZone, `unknown time zone ${timeZone}`);
  }
  const { startingDeadlineSeconds, successfulJobsHistoryLimit, failedJobsHistoryLimit } = spec!;
  const counts = { startingDeadlineSeconds, successfulJobsHistoryLimit, failedJobsHistoryLimit };
  for (const [field, value] of Object.entries(counts)) {
    if (value !== undefined && value < 0) findings.invalid(`spec.${field}`, value, NOT_NEGATIVE);
  }
  const path = 'spec.jobTemplate';
  checkLabels(template.metadata?.labels, `${path}.metadata.labels`, findings);
  checkAnnotations(template.metadata?.annotations, `${path}.metadata.annotations`, findings);
  checkAnnotationPlaces(template.metadata ?? {}, `${path}.metadata`, findings);
  checkJobSpec(template.spec, `${path}.spec`, findings);
  const { selector, manualSelector } = template.spec;
  if (selector) findings.invalid(`${path}.spec.selector`, selector, '`selector` will be auto-generated');
  if (manualSelector) findings.unsupported(`${path}.spec.manualSelector`, manualSelector, ['nil', 'false']);
}
