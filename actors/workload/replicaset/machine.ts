// The decisions of a ReplicaSet: it creates the pods that are missing and deletes those that are too many.

import { assign, enqueueActions, setup } from 'xstate';
import {
  effect,
  kernelEffects,
  machineTypes,
  transitionsBetween,
} from '../../kernel/registry/machine-types.ts';
import { retryDelayMs } from '../back-off.ts';
import { REPEAT_MS } from '../batches.ts';
import type { SetEvent } from './events.ts';
import { isOrder, obeyed } from './orders.ts';
import { isNews, NOT_COUNTED, planOf, type SetContext } from './plan.ts';

const STATES = ['scaling', 'progressing', 'available', 'failing'] as const;
type SetState = (typeof STATES)[number];

export function stateFor({ object, making, ending, failure, tally }: SetContext): SetState {
  if (making.length > 0 || Object.keys(ending).length > 0) return 'scaling';
  if (failure) return 'failing';
  return tally.generation > 0 && tally.available === (object.spec?.replicas ?? 1)
    ? 'available'
    : 'progressing';
}

const leave = transitionsBetween(STATES);

export const replicaSetMachine = setup({
  types: machineTypes<SetContext, SetEvent>(),
  actions: {
    ...kernelEffects,
    createPods: effect<{ names: readonly string[] }>(),
    deletePods: effect<{ pods: Readonly<Record<string, string>> }>(),
  },
  guards: { is: ({ context }, state: SetState) => stateFor(context) === state },
}).createMachine({
  id: 'replicaset',
  context: ({ input }) => ({ ...input, drawn: 0, making: [], ending: {}, tally: NOT_COUNTED, attempts: 0 }),
  initial: 'progressing',
  on: {
    'replicaset.counted': {
      guard: ({ context, event }) => isNews(context, event),
      actions: enqueueActions(({ context, event, enqueue }) => {
        const { make: names, end: pods, context: after } = planOf(context, event);
        enqueue.assign({ failure: undefined, isHeldBack: undefined, ...after });
        // Entering `scaling` requests all outstanding work. Within it, only the new work is requested.
        if (stateFor(context) !== 'scaling') return;
        if (names.length > 0) enqueue({ type: 'createPods', params: { names } });
        if (Object.keys(pods).length > 0) enqueue({ type: 'deletePods', params: { pods } });
      }),
    },
    'replicaset.ordered': {
      guard: ({ context, event }) => isOrder(context, event),
      actions: assign(({ context, event }) => obeyed(context, event)),
    },
    'replicaset.again': { actions: assign({ isHeldBack: undefined }) },
    'dependents.outdated': { actions: { type: 'writeObjects', params: ({ event }) => event } },
    'object.deleted': '.gone',
  },
  states: {
    scaling: {
      entry: [
        { type: 'createPods', params: ({ context }) => ({ names: context.making }) },
        { type: 'deletePods', params: ({ context }) => ({ pods: context.ending }) },
      ],
      always: leave('scaling'),
      after: { [REPEAT_MS]: { target: 'scaling', reenter: true } },
      on: {
        'replicaset.unmade': {
          actions: enqueueActions(({ context, event: { names, message, at }, enqueue }) => {
            const { making, failure, attempts, isHeldBack } = context;
            enqueue.assign({ making: making.filter((name) => !names.includes(name)) });
            // Creations that fail together count as one failure.
            if (message === undefined || isHeldBack) return;
            enqueue.assign({
              failure: { message, at: failure?.at ?? at },
              attempts: attempts + 1,
              isHeldBack: true,
            });
            const delay = retryDelayMs(attempts + 1);
            enqueue.raise({ type: 'replicaset.again', at }, { id: 'replicaset.again', delay });
          }),
        },
      },
    },
    progressing: { tags: 'settled', always: leave('progressing') },
    available: {
      tags: 'settled',
      entry: { type: 'announce', params: { fact: 'available' } },
      always: leave('available'),
    },
    failing: {
      tags: 'settled',
      entry: { type: 'announce', params: { fact: 'failing' } },
      always: leave('failing'),
    },
    gone: { type: 'final' },
  },
});
