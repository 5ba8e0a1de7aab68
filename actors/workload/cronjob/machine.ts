// The decisions of a CronJob: it creates a Job for each scheduled time, and deletes those beyond the history limits.
import { assign, enqueueActions, setup } from 'xstate';
import {
  effect,
  kernelEffects,
  machineTypes,
  transitionsBetween,
} from '../../kernel/registry/machine-types.ts';
import { refusedAgain } from '../back-off.ts';
import { REPEAT_MS } from '../batches.ts';
import type { CronEvent } from './events.ts';
import { type CronContext, dueAt, isNews, planOf } from './plan.ts';

const STATES = ['syncing', 'waiting', 'active', 'suspended'] as const;
type CronState = (typeof STATES)[number];
const leave = transitionsBetween(STATES);

export function stateFor({ object, making, ending, active }: CronContext): CronState {
  if (making !== undefined || Object.keys(ending).length > 0) return 'syncing';
  if (object.spec!.suspend) return 'suspended';
  return active.length > 0 ? 'active' : 'waiting';
}

export const cronJobMachine = setup({
  types: machineTypes<CronContext, CronEvent>(),
  actions: {
    ...kernelEffects,
    createJob: effect<Pick<CronContext, 'making' | 'madeFor'>>(),
    deleteJobs: effect<{ jobs: CronContext['ending'] }>(),
    setTimer: enqueueActions(({ context, event: { at }, enqueue }) => {
      const type = 'cronjob.due';
      const due = dueAt(context, at);
      enqueue.cancel(type);
      if (due !== undefined) enqueue.raise({ type, at }, { id: type, delay: due - at });
    }),
  },
  guards: { is: ({ context }, state: CronState) => stateFor(context) === state },
}).createMachine({
  id: 'cronjob',
  context: ({ input }) => ({ ...input, ending: {}, active: [], wokenAt: 0, seenAt: 0, generation: 0 }),
  initial: 'waiting',
  on: {
    'cronjob.seen': {
      guard: ({ context, event }) => isNews(context, event, event.at),
      target: '.syncing',
      actions: enqueueActions(({ context, event, enqueue }) => {
        const after = planOf(context, event, event.at);
        enqueue.assign({ making: undefined, refusal: undefined, ...after });
        enqueue('setTimer');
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
      entry: [
        { type: 'createJob', params: ({ context: { making, madeFor } }) => ({ making, madeFor }) },
        { type: 'deleteJobs', params: ({ context }) => ({ jobs: context.ending }) },
      ],
      always: leave('syncing'),
      after: { [REPEAT_MS]: { target: 'syncing', reenter: true } },
      on: {
        'cronjob.unmade': {
          guard: ({ context, event }) => event.name === context.making,
          actions: assign({ making: undefined, refusal: undefined }),
        },
        'cronjob.refused': {
          guard: ({ context, event }) => event.name === context.making,
          actions: assign(({ context, event }) => ({
            making: undefined,
            refusal: refusedAgain(context.refusal, event.at),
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
