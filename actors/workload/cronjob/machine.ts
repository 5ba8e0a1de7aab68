// State machine of a CronJob. It creates a Job for each scheduled time, and deletes Jobs beyond the history limits.
//
// Stored names: `making` is the name of the Job to create, `madeFor` is its scheduled time, and `ending` holds the Jobs
// to delete. `wokenAt` is the time at which the schedule timer last fired, and `seenAt` is the view revision of the
// last reconcile. `cronjob.seen` carries the observed Jobs, and `cronjob.unmade` means that the Job's name is or was
// taken.

import { assign, enqueueActions, setup } from 'xstate';
import { neverFires } from '../../../schemas/workload/schedule.ts';
import { effect } from '../../machines/index.ts';
import { kernelEffects, machineTypes } from '../../resources/index.ts';
import { derivedStates, pendingWrites, recordRefusal, setDeadline } from '../toolkit.ts';
import type { CronEvent } from './events.ts';
import { type CronContext, needsCronUpdate, nextScheduleTime, planCronJob } from './plan.ts';

function hasPendingWrites({ making, ending }: CronContext): boolean {
  return making !== undefined || Object.keys(ending).length > 0;
}

const states = derivedStates<CronContext>()([
  { state: 'syncing', guard: 'hasPendingWrites', when: hasPendingWrites },
  { state: 'suspended', guard: 'isSuspended', when: ({ object }) => !!object.spec!.suspend },
  { state: 'active', guard: 'hasActiveJobs', when: ({ active }) => active.length > 0 },
  { state: 'waiting', guard: 'hasNoActiveJobs' },
]);

export const { stateFor } = states;

const writes = pendingWrites(states, 'syncing', {
  createJob: ({ making, madeFor }) => ({ making, madeFor }),
  deleteJobs: ({ ending }) => ({ jobs: ending }),
});

export const cronJobMachine = setup({
  types: machineTypes<CronContext, CronEvent>(),
  actions: {
    ...kernelEffects,
    createJob: effect<Pick<CronContext, 'making' | 'madeFor'>>(),
    deleteJobs: effect<{ jobs: CronContext['ending'] }>(),
    setTimer: enqueueActions(({ context, event: { at }, enqueue }) => {
      setDeadline(enqueue, 'cronjob.due', nextScheduleTime(context, at), at);
    }),
  },
  guards: states.guards,
}).createMachine({
  id: 'cronjob',
  context: ({ input }) => ({ ...input, ending: {}, active: [], wokenAt: 0, seenAt: 0, generation: 0 }),
  initial: 'waiting',
  on: {
    'cronjob.seen': {
      guard: ({ context, event }) => needsCronUpdate(context, event, event.at),
      target: '.syncing',
      actions: enqueueActions(({ context, event, enqueue }) => {
        const after = planCronJob(context, event, event.at);
        enqueue.assign({ making: undefined, refusal: undefined, ...after });
        enqueue('setTimer');
        const { spec } = context.object;
        if (after.generation !== context.generation && neverFires(spec!.schedule)) {
          const message = `schedule "${spec!.schedule}" matches no date, so no Job will be created`;
          enqueue({ type: 'note', params: { type: 'Warning', reason: 'InvalidSchedule', message } });
        }
        if (after.madeFor !== context.madeFor)
          enqueue({ type: 'announce', params: { fact: 'scheduled', job: after.making } });
      }),
    },
    // The commit causes a reconcile, which creates the Job that is due.
    'cronjob.due': { actions: [assign({ wokenAt: ({ event }) => event.at }), 'setTimer'] },
    'object.deleted': '.gone',
  },
  states: {
    syncing: {
      ...writes.stateConfig,
      on: {
        'cronjob.unmade': {
          guard: ({ context, event }) => event.name === context.making,
          actions: assign({ making: undefined, refusal: undefined }),
        },
        'cronjob.refused': {
          guard: ({ context, event }) => event.name === context.making,
          actions: assign(({ context, event }) => ({
            making: undefined,
            refusal: recordRefusal(context.refusal, event.at),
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
