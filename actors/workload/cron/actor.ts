// The actor of a CronJob: its machine, events, effects and status tied together for the kernel.

import { decodeOrThrow, orThrow } from '../../../schemas/or-throw.ts';
import { timestamp } from '../../../schemas/time.ts';
import { validateUpdate } from '../../../schemas/validate.ts';
import { type CronJobStatus, cronJobKind } from '../../../schemas/workload/cron-job.ts';
import { defineActor } from '../../kernel/definition.ts';
import type { State } from '../../kernel/step.ts';
import { limitReplicas } from '../limits.ts';
import { cronJobEffects } from './effects.ts';
import { CronTold } from './events.ts';
import { cronJobMachine } from './machine.ts';
import type { CronContext } from './plan.ts';

export const CronJob = defineActor({
  kind: cronJobKind,
  machine: cronJobMachine,
  decodeEvent: (value) => decodeOrThrow(CronTold, value, 'an event for a CronJob'),
  effects: cronJobEffects,
  status: cronJobStatus,
  checkLimits: limitReplicas(cronJobKind, 'spec.jobTemplate.spec.parallelism'),
  checkUpdate: (before, after) => void orThrow(validateUpdate(before, after)),
});

function cronJobStatus({ context }: State<CronContext>): CronJobStatus {
  const { object, active, madeFor, succeededAt } = context;
  const { namespace } = object.metadata;
  const references = active.map((job) => ({ apiVersion: 'batch/v1', kind: 'Job', namespace, ...job }));
  return {
    ...(references.length > 0 && { active: references }),
    ...(madeFor !== undefined && { lastScheduleTime: timestamp(madeFor) }),
    ...(succeededAt !== undefined && { lastSuccessfulTime: timestamp(succeededAt) }),
  };
}
