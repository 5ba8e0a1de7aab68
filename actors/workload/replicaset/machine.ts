// State machine of a ReplicaSet. It creates missing pods and deletes excess ones.

import { assign, enqueueActions, setup } from 'xstate';
import { effect } from '../../machines/index.ts';
import { builtInTypes, derivedStates, kernelEffects } from '../../resources/index.ts';
import { retryDelayMs } from '../back-off.ts';
import { pendingWrites } from '../pending-writes.ts';
import type { SetEvent } from './events.ts';
import { planIfChanged, type SetContext, ZERO_COUNTS } from './plan.ts';
import { applyScaleRequest, isNewScaleRequest } from './scale-requests.ts';

function hasPendingWrites({ podsToCreate, podsToDelete }: SetContext): boolean {
  return podsToCreate.length + Object.keys(podsToDelete).length > 0;
}

function areAllPodsAvailable({ object, counts }: SetContext): boolean {
  return counts.generation > 0 && counts.available === (object.spec?.replicas ?? 1);
}

const states = derivedStates<SetContext>()([
  { state: 'scaling', guard: 'hasPendingWrites', when: hasPendingWrites },
  { state: 'failing', guard: 'isCreationRefused', when: ({ failure }) => !!failure },
  { state: 'available', guard: 'areAllPodsAvailable', when: areAllPodsAvailable },
  { state: 'progressing', guard: 'isWaitingForPods' },
]);

const writes = pendingWrites(states, 'scaling', {
  createPods: ({ podsToCreate }) => ({ names: podsToCreate }),
  deletePods: ({ podsToDelete }) => ({ pods: podsToDelete }),
});

export const replicaSetMachine = setup({
  types: builtInTypes<SetContext, SetEvent>(),
  actions: {
    ...kernelEffects,
    createPods: effect<{ names: readonly string[] }>(),
    deletePods: effect<{ pods: Readonly<Record<string, string>> }>(),
  },
  guards: states.guards,
}).createMachine({
  id: 'replicaset',
  context: ({ input }) => ({
    ...input,
    generatedNames: 0,
    podsToCreate: [],
    podsToDelete: {},
    counts: ZERO_COUNTS,
    attempts: 0,
  }),
  initial: 'progressing',
  on: {
    'replicaset.counted': {
      actions: enqueueActions(({ context, event, enqueue }) => {
        const plan = planIfChanged(context, event);
        if (!plan) return;
        const { toCreate: names, toDelete: pods, context: after } = plan;
        enqueue.assign({ failure: undefined, isBackingOff: undefined, ...after });
        const added = writes.added(context, {
          createPods: names.length > 0 && { names },
          deletePods: Object.keys(pods).length > 0 && { pods },
        });
        for (const write of added) enqueue(write);
      }),
    },
    'replicaset.ordered': {
      guard: ({ context, event }) => isNewScaleRequest(context, event),
      actions: assign(({ context, event }) => applyScaleRequest(context, event)),
    },
    'replicaset.again': { actions: assign({ isBackingOff: undefined }) },
    'dependents.outdated': { actions: { type: 'writeObjects', params: ({ event }) => event } },
    'object.deleted': '.gone',
  },
  states: {
    scaling: {
      ...writes.stateConfig,
      on: {
        'replicaset.unmade': {
          actions: enqueueActions(({ context, event: { names, message, at }, enqueue }) => {
            const { podsToCreate, failure, attempts, isBackingOff } = context;
            enqueue.assign({ podsToCreate: podsToCreate.filter((name) => !names.includes(name)) });
            // Creations that fail together count as one failure.
            if (message === undefined || isBackingOff) return;
            enqueue.assign({
              failure: { message, at: failure?.at ?? at },
              attempts: attempts + 1,
              isBackingOff: true,
            });
            const delay = retryDelayMs(attempts + 1);
            enqueue.raise({ type: 'replicaset.again', at }, { id: 'replicaset.again', delay });
          }),
        },
      },
    },
    progressing: { tags: 'settled', always: states.leave('progressing') },
    available: {
      tags: 'settled',
      entry: { type: 'announce', params: { fact: 'available' } },
      always: states.leave('available'),
    },
    failing: {
      tags: 'settled',
      entry: { type: 'announce', params: { fact: 'failing' } },
      always: states.leave('failing'),
    },
    gone: { type: 'final' },
  },
});
