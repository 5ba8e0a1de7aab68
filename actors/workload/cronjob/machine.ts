// State machine of a CronJob. It creates a Job for each scheduled time, and deletes Jobs beyond the history limits.

import { assign, enqueueActions, setup } from 'xstate';
import { neverFires } from '../../../schemas/workload/schedule.ts';
import { effect, stepTime } from '../../machines/index.ts';
import { kernelEffects, machineTypes } from '../../resources/index.ts';
import { derivedStates, pendingWrites, recordRefusal, setDeadline } from '../toolkit.ts';
import type { CronEvent } from './events.ts';
import { type CronContext, endedJobEvents, needsCronUpdate, nextScheduleTime, planCronJob } from './plan.ts';

function hasPendingWrites({ jobToCreate, jobsToDelete }: CronContext): boolean {
  return jobToCreate !== undefined || Object.keys(jobsToDelete).length > 0;
}

const states = derivedStates<CronContext>()([
  { state: 'syncing', guard: 'hasPendingWrites', when: hasPendingWrites },
  { state: 'suspended', guard: 'isSuspended', when: ({ object }) => !!object.spec!.suspend },
  { state: 'active', guard: 'hasActiveJobs', when: ({ active }) => active.length > 0 },
  { state: 'waiting', guard: 'hasNoActiveJobs' },
]);

const writes = pendingWrites(states, 'syncing', {
  createJob: ({ jobToCreate, lastScheduledAt }) => ({ jobToCreate, lastScheduledAt }),
  deleteJobs: ({ jobsToDelete }) => ({ jobs: jobsToDelete }),
});

export const cronJobMachine = setup({
  types: machineTypes<CronContext, CronEvent>(),
  actions: {
    ...kernelEffects,
    createJob: effect<Pick<CronContext, 'jobToCreate' | 'lastScheduledAt'>>(),
    deleteJobs: effect<{ jobs: CronContext['jobsToDelete'] }>(),
    setTimer: enqueueActions(({ context, enqueue }) => {
      const now = stepTime();
      setDeadline(enqueue, 'cronjob.due', nextScheduleTime(context, now), now);
    }),
  },
  guards: states.guards,
}).createMachine({
  id: 'cronjob',
  context: ({ input }) => ({
    ...input,
    jobsToDelete: {},
    active: [],
    timerFiredAt: 0,
    viewRevision: 0,
    generation: 0,
  }),
  initial: 'waiting',
  on: {
    'cronjob.seen': {
      guard: ({ context, event }) => needsCronUpdate(context, event, stepTime()),
      target: '.syncing',
      actions: enqueueActions(({ context, event, enqueue }) => {
        const after = planCronJob(context, event, stepTime());
        enqueue.assign({ jobToCreate: undefined, refusal: undefined, ...after });
        enqueue('setTimer');
        for (const params of endedJobEvents(context, event)) enqueue({ type: 'note', params });
        const { spec } = context.object;
        if (after.generation !== context.generation && neverFires(spec!.schedule)) {
          const message = `schedule "${spec!.schedule}" matches no date, so no Job will be created`;
          enqueue({ type: 'note', params: { type: 'Warning', reason: 'InvalidSchedule', message } });
        }
        if (after.lastScheduledAt !== context.lastScheduledAt)
          enqueue({ type: 'announce', params: { fact: 'scheduled', job: after.jobToCreate } });
      }),
    },
    // The commit causes a reconcile, which creates the Job that is due.
    'cronjob.due': { actions: [assign({ timerFiredAt: () => stepTime() }), 'setTimer'] },
    'object.deleted': '.gone',
  },
  states: {
    syncing: {
      ...writes.stateConfig,
      on: {
        'cronjob.unmade': {
          guard: ({ context, event }) => event.name === context.jobToCreate,
          actions: assign({ jobToCreate: undefined, refusal: undefined }),
        },
        'cronjob.refused': {
          guard: ({ context, event }) => event.name === context.jobToCreate,
          actions: assign(({ context }) => ({
            jobToCreate: undefined,
            refusal: recordRefusal(context.refusal, stepTime()),
          })),
        },
      },
    },
    waiting: { tags: 'settled' },
    active: { tags: 'settled' },
    suspended: { tags: 'settled' },
    gone: { type: 'final' },
  },
});
