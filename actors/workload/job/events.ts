// Events of the Job actor, in addition to the kernel's. Each codec defines both the wire format and the machine event.
//
// Timers: `job.again` ends the creation backoff, `job.overdue` is `activeDeadlineSeconds`, and `job.expired` is
// `ttlSecondsAfterFinished`.
import * as t from 'io-ts';
import { meta } from '../../../schemas/meta.ts';

const state = t.keyof({ running: null, succeeded: null, failed: null });

const ObservedJobPod = t.intersection(
  [
    t.type({
      name: t.string,
      uid: t.string,
      state: meta(state, 'Running: the pod has not terminated.'),
      isTerminating: meta(t.boolean, 'The pod is being deleted.'),
      ready: t.boolean,
      hasFinalizer: meta(t.boolean, 'The pod is retained until the Job has counted it.'),
      restarts: meta(t.number, 'Total over all containers.'),
    }),
    t.partial({
      index: meta(t.number, 'The completion index, in an Indexed Job.'),
      action: meta(t.string, 'The podFailurePolicy action for the failure.'),
      why: meta(t.string, 'The matching rule.'),
    }),
  ],
  'ObservedJobPod',
);
export type ObservedJobPod = t.TypeOf<typeof ObservedJobPod>;

/** The pods that a Job has not yet counted and released, as the view shows them at `revision`. */
export const JobObserved = t.intersection(
  [
    t.type({
      type: t.literal('job.seen'),
      uid: t.string,
      generation: meta(t.number, "The Job's generation when the pods were observed."),
      revision: t.number,
      pods: t.array(ObservedJobPod),
    }),
    t.partial({ released: meta(t.array(t.string), 'Tracked pods that the Job no longer controls.') }),
  ],
  'JobObserved',
);
export type JobObserved = t.TypeOf<typeof JobObserved>;

/** These pods were not created. `message` gives the reason if that was an error. */
export const JobPodsNotCreated = t.intersection(
  [t.type({ type: t.literal('job.unmade'), names: t.array(t.string) }), t.partial({ message: t.string })],
  'JobPodsNotCreated',
);
export type JobPodsNotCreated = t.TypeOf<typeof JobPodsNotCreated>;

export const JobMessage = t.union([JobObserved, JobPodsNotCreated]);

export const JOB_TIMERS = ['job.again', 'job.overdue', 'job.expired'] as const;

export type JobEvent = t.TypeOf<typeof JobMessage> | { readonly type: (typeof JOB_TIMERS)[number] };
