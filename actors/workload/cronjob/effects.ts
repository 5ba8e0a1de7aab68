// Effects of the CronJob actor: creates Jobs and deletes old ones. Both are idempotent, and the machine makes the
// decisions.

import type { KubeObject } from '../../../schemas/object.ts';
import type { CronJob } from '../../../schemas/workload/cron-job.ts';
import { SCHEDULED } from '../../../schemas/workload/well-known-keys.ts';
import type { EffectScope, PerformEffect } from '../../machines/index.ts';
import { controlledBy, hasCode, timestamp, tryCreate, UNKNOWN_OUTCOME } from '../toolkit.ts';
import type { CronContext } from './plan.ts';

const jobId = ({ self }: EffectScope<CronJob>, name: string) => ({
  plural: 'jobs',
  namespace: self.namespace,
  name,
});

const createJob: PerformEffect<CronJob> = async (
  { jobToCreate: name, lastScheduledAt = 0 }: Pick<CronContext, 'jobToCreate' | 'lastScheduledAt'>,
  scope,
) => {
  if (name === undefined) return undefined;
  const body = jobFor(scope.object, name, lastScheduledAt);
  // The request ID prevents a second creation, even if the Job was deleted in between.
  const options = { id: `${scope.uid}/${name}` };
  const creation = await tryCreate(scope, () =>
    scope.ask(jobId(scope, name), { type: 'object.create', body }, options),
  );
  const { outcome } = creation;
  if (outcome === 'created')
    scope.recordEvent({ type: 'Normal', reason: 'SuccessfulCreate', message: `Created job ${name}` });
  if (outcome === 'exists' || outcome === 'deleted') return { type: 'cronjob.unmade', name };
  if (outcome !== 'refused') return undefined;
  const message = `Error creating job: ${creation.message}`;
  if (!creation.isTerminating) scope.recordEvent({ type: 'Warning', reason: 'FailedCreate', message });
  return { type: 'cronjob.refused', name };
};

const deleteJobs: PerformEffect<CronJob> = async ({ jobs }: { jobs: CronContext['jobsToDelete'] }, scope) => {
  await Promise.all(
    Object.entries(jobs).map(async ([name, uid]) => {
      try {
        await scope.ask(jobId(scope, name), { type: 'object.delete', body: { preconditions: { uid } } });
        scope.recordEvent({ type: 'Normal', reason: 'SuccessfulDelete', message: `Deleted job ${name}` });
      } catch (error) {
        if (!hasCode(error, 'NOT_FOUND', 'CONFLICT', ...UNKNOWN_OUTCOME)) throw error;
      }
    }),
  );
  return undefined;
};

export const cronJobEffects = { createJob: createJob, deleteJobs: deleteJobs };

function jobFor(cronJob: CronJob, name: string, time: number): KubeObject {
  const { metadata = {}, spec } = cronJob.spec!.jobTemplate;
  const { labels, annotations } = metadata;
  return {
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: {
      name,
      namespace: cronJob.metadata.namespace,
      ...(labels && { labels }),
      annotations: { ...annotations, [SCHEDULED]: timestamp(time) },
      ownerReferences: [controlledBy(cronJob)],
    },
    spec,
  };
}
