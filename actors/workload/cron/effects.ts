// What a CronJob does in the world: it has Jobs made and has old ones go. Each may be repeated without harm; none
// decides anything.
import { hasCode, type TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { controlledBy } from '../../../schemas/owner.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { CronJob } from '../../../schemas/workload/cron-job.ts';
import { SCHEDULED } from '../../../schemas/workload/notes.ts';
import type { EffectScope, PerformEffect } from '../../kernel/registry/definition.ts';
import { isNamespaceEnding } from '../namespace.ts';
import { UNKNOWN } from '../pods.ts';
import type { CronContext } from './plan.ts';

const jobId = ({ self }: EffectScope, name: string) => ({ plural: 'jobs', namespace: self.namespace, name });

const make: PerformEffect = async (
  { making: name, madeFor = 0 }: Pick<CronContext, 'making' | 'madeFor'>,
  scope,
) => {
  if (name === undefined || isNamespaceEnding(scope)) return undefined;
  const body = jobFor(scope.object as CronJob, name, madeFor);
  try {
    // With an identity of its own it is made once, even when it is gone again by the time it is asked for again.
    await scope.ask(jobId(scope, name), { type: 'object.create', body }, { id: `${scope.uid}/${name}` });
    scope.note({ type: 'Normal', reason: 'SuccessfulCreate', message: `Created job ${name}` });
  } catch (error) {
    if (hasCode(error, 'CONFLICT', 'ALREADY_EXISTS')) return { type: 'cronjob.unmade', name };
    if (hasCode(error, ...UNKNOWN)) return undefined;
    const message = `Error creating job: ${(error as TroupeError).message}`;
    scope.note({ type: 'Warning', reason: 'FailedCreate', message });
  }
  return undefined;
};

const end: PerformEffect = async ({ jobs }: { jobs: CronContext['ending'] }, scope) => {
  await Promise.all(
    Object.entries(jobs).map(async ([name, uid]) => {
      try {
        await scope.ask(jobId(scope, name), { type: 'object.delete', body: { preconditions: { uid } } });
        scope.note({ type: 'Normal', reason: 'SuccessfulDelete', message: `Deleted job ${name}` });
      } catch (error) {
        if (!hasCode(error, 'NOT_FOUND', 'CONFLICT', ...UNKNOWN)) throw error;
      }
    }),
  );
  return undefined;
};

export const cronJobEffects = { createJob: make, deleteJobs: end };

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
      ownerReferences: [controlledBy(cronJob as KubeObject)],
    },
    spec: spec as Record<string, unknown>,
  };
}
