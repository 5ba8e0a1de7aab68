// Events of the CronJob actor, in addition to the kernel's. Each codec defines both the wire format and the machine
// event.
import * as t from 'io-ts';
import { meta } from '../../../schemas/meta.ts';

const RunSeen = t.intersection(
  [
    t.type({ name: t.string, uid: t.string, createdAt: t.number, leaving: t.boolean }),
    t.partial({
      end: meta(t.keyof({ Complete: null, Failed: null }), 'The outcome of the Job.'),
      endedAt: t.number,
      manual: meta(t.boolean, 'The Job was created manually.'),
    }),
  ],
  'RunSeen',
);
export type RunSeen = t.TypeOf<typeof RunSeen>;

/** The Jobs of a CronJob, as the view shows them at `revision`. */
export const CronSeen = t.type(
  {
    type: t.literal('cronjob.seen'),
    uid: t.string,
    generation: meta(t.number, "The CronJob's generation when the Jobs were observed."),
    revision: t.number,
    jobs: t.array(RunSeen),
  },
  'CronSeen',
);
export type CronSeen = t.TypeOf<typeof CronSeen>;

/** The Job was not created, because it has been created before or another object has its name. */
export const CronUnmade = t.type({ type: t.literal('cronjob.unmade'), name: t.string }, 'CronUnmade');
export type CronUnmade = t.TypeOf<typeof CronUnmade>;

export const CronRefused = t.type({ type: t.literal('cronjob.refused'), name: t.string }, 'CronRefused');

export const CronTold = t.union([CronSeen, CronUnmade, CronRefused]);

export type CronEvent = t.TypeOf<typeof CronTold> | { readonly type: 'cronjob.due' };
