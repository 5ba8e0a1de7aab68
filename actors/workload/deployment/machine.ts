// State machine of a Deployment. It creates the ReplicaSet for the current template, scales each ReplicaSet, and
// deletes those beyond the revision history limit.
//
// Stored names: `making` is the ReplicaSet to create, `orders` holds the pending scale requests, and `number` is the
// sequence number of the latest one. `ending` holds the ReplicaSets to delete, `sums` the pod counts, and `seenAt` the
// view revision of the last reconcile. `deployment.seen` carries the observed ReplicaSets, and `deployment.overdue` is
// the progress deadline.

import { assign, enqueueActions, setup } from 'xstate';
import { findCondition } from '../../../schemas/conditions.ts';
import { sameJson } from '../../../schemas/json.ts';
import { effect } from '../../machines/index.ts';
import { derivedStates, kernelEffects, machineTypes } from '../../resources/index.ts';
import { recordRefusal } from '../back-off.ts';
import { setDeadline } from '../deadline.ts';
import { pendingWrites } from '../pending-writes.ts';
import { addedEntries } from '../pods.ts';
import { rolloutComplete } from '../rollout.ts';
import {
  deploymentConditions,
  PROGRESS_DEADLINE_EXCEEDED,
  progressDeadlineAt,
  ZERO_TOTALS,
} from './conditions.ts';
import type { DeploymentEvent } from './events.ts';
import { type DeploymentContext, needsDeploymentUpdate, planRollout } from './plan.ts';

function hasPendingWrites({ making, orders, ending }: DeploymentContext): boolean {
  return !!making || Object.keys(orders).length + Object.keys(ending).length > 0;
}

function isPastDeadline({ conditions }: DeploymentContext): boolean {
  return conditions.some(({ reason }) => reason === PROGRESS_DEADLINE_EXCEEDED);
}

function isRolledOut({ object, sums, generation }: DeploymentContext): boolean {
  const { replicas = 1 } = object.spec!;
  const isComplete = [sums.replicas, sums.updated, sums.available].every((count) => count === replicas);
  return isComplete && generation === object.metadata.generation;
}

const states = derivedStates<DeploymentContext>()([
  { state: 'scaling', guard: 'hasPendingWrites', when: hasPendingWrites },
  { state: 'paused', guard: 'isPaused', when: ({ object }) => !!object.spec!.paused },
  { state: 'stalled', guard: 'isPastDeadline', when: isPastDeadline },
  { state: 'available', guard: 'isRolledOut', when: isRolledOut },
  { state: 'progressing', guard: 'isRollingOut' },
]);

export const { stateFor } = states;

const writes = pendingWrites(states, 'scaling', {
  createSet: ({ making }) => ({ making }),
  scaleSets: ({ orders }) => ({ orders }),
  deleteSets: ({ ending }) => ({ sets: ending }),
});

function isBeingCreated({ object, making }: DeploymentContext, name: string): boolean {
  return `${object.metadata.name}-${making?.hash}` === name;
}

export const deploymentMachine = setup({
  types: machineTypes<DeploymentContext, DeploymentEvent>(),
  actions: {
    ...kernelEffects,
    createSet: effect<Pick<DeploymentContext, 'making'>>(),
    scaleSets: effect<Pick<DeploymentContext, 'orders'>>(),
    deleteSets: effect<{ sets: DeploymentContext['ending'] }>(),
    setProgressDeadline: enqueueActions(({ context, event: { at }, enqueue }) => {
      setDeadline(
        enqueue,
        'deployment.overdue',
        progressDeadlineAt(context.conditions, context.object.spec!),
        at,
      );
    }),
    checkProgress: assign(({ context: { object, conditions, sums, newest, refusal }, event }) => {
      const failure = findCondition(conditions, 'ReplicaFailure')?.message;
      const inputs = {
        set: newest,
        isCreated: false,
        previousTotals: sums,
        totals: sums,
        failure,
        refusal: refusal?.message,
        at: event.at,
      };
      return { conditions: deploymentConditions(conditions, { spec: object.spec!, ...inputs }) };
    }),
  },
  guards: states.guards,
}).createMachine({
  id: 'deployment',
  context: ({ input }) => ({
    ...input,
    number: 0,
    orders: {},
    ending: {},
    collisions: 0,
    sums: ZERO_TOTALS,
    conditions: [],
    seenAt: 0,
    generation: 0,
  }),
  initial: 'progressing',
  on: {
    'deployment.seen': {
      guard: ({ context, event }) => needsDeploymentUpdate(context, event, event.at),
      actions: enqueueActions(({ context, event, enqueue }) => {
        const { context: after, orders } = planRollout(context, event, event.at);
        enqueue.assign({ making: undefined, newest: undefined, refusal: undefined, ...after });
        enqueue('setProgressDeadline');
        const { making } = after;
        const sets = addedEntries(context.ending, after.ending);
        const added = writes.added(context, {
          createSet: !!making && !sameJson(making, context.making) && { making },
          scaleSets: Object.keys(orders).length > 0 && { orders },
          deleteSets: Object.keys(sets).length > 0 && { sets },
        });
        for (const write of added) enqueue(write);
      }),
    },
    'deployment.overdue': { actions: ['checkProgress', 'setProgressDeadline'] },
    'dependents.outdated': { actions: { type: 'writeObjects', params: ({ event }) => event } },
    'object.deleted': '.gone',
  },
  states: {
    scaling: {
      ...writes.stateConfig,
      on: {
        'deployment.collided': {
          guard: ({ context, event }) => isBeingCreated(context, event.name),
          actions: assign(({ context }) => ({ collisions: context.collisions + 1, making: undefined })),
        },
        'deployment.refused': {
          guard: ({ context, event }) => isBeingCreated(context, event.name),
          actions: assign(({ context, event: { message, at } }) => ({
            making: undefined,
            refusal: { ...recordRefusal(context.refusal, at), message },
          })),
        },
      },
    },
    progressing: { tags: 'settled', always: states.leave('progressing') },
    available: {
      tags: 'settled',
      entry: enqueueActions(({ context, enqueue }) => {
        const announcement = rolloutComplete(context);
        if (announcement) enqueue(announcement);
        enqueue.assign({ completedGeneration: context.generation });
      }),
      always: states.leave('available'),
    },
    paused: {
      tags: 'settled',
      entry: { type: 'announce', params: { fact: 'paused' } },
      always: states.leave('paused'),
    },
    stalled: {
      tags: 'settled',
      entry: { type: 'announce', params: { fact: 'stalled' } },
      always: states.leave('stalled'),
    },
    gone: { type: 'final' },
  },
});
