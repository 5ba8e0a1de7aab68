// Defines the CronJob kind from its machine, events, effects and status.

import { type CronJobStatus, cronJobKind } from '../../../schemas/workload/cron-job.ts';
import { defineKind } from '../../resources/index.ts';
import { limitReplicas, timestamp } from '../toolkit.ts';
import { cronJobEffects } from './effects.ts';
import { CronMessage } from './events.ts';
import { cronJobMachine } from './machine.ts';
import { jobKind, jobSummary, observeJobs } from './observe.ts';
import type { CronContext } from './plan.ts';

export const CronJob = defineKind({
  schema: cronJobKind,
  machine: cronJobMachine,
  events: CronMessage,
  owns: [{ kind: jobKind, summary: jobSummary }],
  observe: observeJobs,
  firstVersion: 3,
  effects: cronJobEffects,
  status: cronJobStatus,
  admission: limitReplicas('spec.jobTemplate.spec.parallelism'),
});

function cronJobStatus({ context }: { readonly context: CronContext }): CronJobStatus {
  const { object, active, lastScheduledAt, succeededAt } = context;
  const { namespace } = object.metadata;
  const references = active.map((job) => ({ apiVersion: 'batch/v1', kind: 'Job', namespace, ...job }));
  return {
    ...(references.length > 0 && { active: references }),
    ...(lastScheduledAt !== undefined && { lastScheduleTime: timestamp(lastScheduledAt) }),
    ...(succeededAt !== undefined && { lastSuccessfulTime: timestamp(succeededAt) }),
  };
}
