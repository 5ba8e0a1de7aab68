// Events of the CronJob actor, in addition to the kernel's. Each codec defines both the wire format and the machine
// event.
import * as t from 'io-ts';
import { meta } from '../toolkit.ts';

const ObservedCronRun = t.intersection(
  [
    t.type({ name: t.string, uid: t.string, createdAt: t.number, isTerminating: t.boolean }),
    t.partial({
      end: meta(t.keyof({ Complete: null, Failed: null }), 'The outcome of the Job.'),
      endedAt: t.number,
      manual: meta(t.boolean, 'The Job was created manually.'),
    }),
  ],
  'ObservedCronRun',
);
export type ObservedCronRun = t.TypeOf<typeof ObservedCronRun>;

/** The Jobs of a CronJob, as the view shows them at `revision`. */
export const CronJobsObserved = t.type(
  {
    type: t.literal('cronjob.seen'),
    uid: t.string,
    generation: meta(t.number, "The CronJob's generation when the Jobs were observed."),
    revision: t.number,
    jobs: t.array(ObservedCronRun),
  },
  'CronJobsObserved',
);
export type CronJobsObserved = t.TypeOf<typeof CronJobsObserved>;

/** The Job was not created, because it has been created before or another object has its name. */
export const CronJobNotCreated = t.type(
  { type: t.literal('cronjob.unmade'), name: t.string },
  'CronJobNotCreated',
);
export type CronJobNotCreated = t.TypeOf<typeof CronJobNotCreated>;

export const CronRefused = t.type({ type: t.literal('cronjob.refused'), name: t.string }, 'CronRefused');

export const CronMessage = t.union([CronJobsObserved, CronJobNotCreated, CronRefused]);

export type CronEvent = t.TypeOf<typeof CronMessage> | { readonly type: 'cronjob.due' };
