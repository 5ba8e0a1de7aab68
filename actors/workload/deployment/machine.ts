// The decisions of a Deployment: it creates the ReplicaSet of the newest template, scales each ReplicaSet, and deletes
// those beyond the revision history limit.

import { assign, enqueueActions, setup } from 'xstate';
import { findCondition } from '../../../schemas/conditions.ts';
import { sameJson } from '../../../schemas/same-json.ts';
import {
  effect,
  kernelEffects,
  machineTypes,
  transitionsBetween,
} from '../../kernel/registry/machine-types.ts';
import { refusedAgain } from '../back-off.ts';
import { REPEAT_MS } from '../batches.ts';
import { rolloutComplete } from '../rollout.ts';
import { conditionsAfter, NO_SUMS, OVERDUE, overdueAt } from './conditions.ts';
import type { DeploymentEvent } from './events.ts';
import { type DeploymentContext, isNews, planOf } from './plan.ts';

const STATES = ['scaling', 'progressing', 'available', 'paused', 'stalled'] as const;
type DeploymentState = (typeof STATES)[number];
const leave = transitionsBetween(STATES);

export function stateFor(context: DeploymentContext): DeploymentState {
  const { object, making, orders, ending, sums, conditions, generation } = context;
  if (making || Object.keys(orders).length + Object.keys(ending).length > 0) return 'scaling';
  const { replicas = 1, paused } = object.spec!;
  if (paused) return 'paused';
  if (conditions.some(({ reason }) => reason === OVERDUE)) return 'stalled';
  const isComplete = [sums.replicas, sums.updated, sums.available].every((count) => count === replicas);
  return isComplete && generation === object.metadata.generation ? 'available' : 'progressing';
}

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
      const type = 'deployment.overdue';
      const dueAt = overdueAt(context.conditions, context.object.spec!);
      enqueue.cancel(type);
      if (dueAt !== undefined) enqueue.raise({ type, at }, { id: type, delay: Math.max(0, dueAt - at) });
    }),
    checkProgress: assign(({ context: { object, conditions, sums, newest, refusal }, event }) => {
      const failure = findCondition(conditions, 'ReplicaFailure')?.message;
      const course = {
        set: newest,
        isMade: false,
        was: sums,
        is: sums,
        failure,
        refusal: refusal?.message,
        at: event.at,
      };
      return { conditions: conditionsAfter(conditions, { spec: object.spec!, ...course }) };
    }),
  },
  guards: { is: ({ context }, state: DeploymentState) => stateFor(context) === state },
}).createMachine({
  id: 'deployment',
  context: ({ input }) => ({
    ...input,
    number: 0,
    orders: {},
    ending: {},
    collisions: 0,
    sums: NO_SUMS,
    conditions: [],
    seenAt: 0,
    generation: 0,
  }),
  initial: 'progressing',
  on: {
    'deployment.seen': {
      guard: ({ context, event }) => isNews(context, event, event.at),
      actions: enqueueActions(({ context, event, enqueue }) => {
        const { context: after, orders } = planOf(context, event, event.at);
        enqueue.assign({ making: undefined, newest: undefined, refusal: undefined, ...after });
        enqueue('setProgressDeadline');
        // Entering `scaling` requests all outstanding work. Within it, only the new work is requested.
        if (stateFor(context) !== 'scaling') return;
        const { making, ending } = after;
        if (making && !sameJson(making, context.making)) enqueue({ type: 'createSet', params: { making } });
        if (Object.keys(orders).length > 0) enqueue({ type: 'scaleSets', params: { orders } });
        const sets = Object.entries(ending).filter(([name, uid]) => context.ending[name] !== uid);
        if (sets.length > 0) enqueue({ type: 'deleteSets', params: { sets: Object.fromEntries(sets) } });
      }),
    },
    'deployment.overdue': { actions: ['checkProgress', 'setProgressDeadline'] },
    'dependents.outdated': { actions: { type: 'writeObjects', params: ({ event }) => event } },
    'object.deleted': '.gone',
  },
  states: {
    scaling: {
      entry: [
        { type: 'createSet', params: ({ context }) => ({ making: context.making }) },
        { type: 'scaleSets', params: ({ context }) => ({ orders: context.orders }) },
        { type: 'deleteSets', params: ({ context }) => ({ sets: context.ending }) },
      ],
      always: leave('scaling'),
      after: { [REPEAT_MS]: { target: 'scaling', reenter: true } },
      on: {
        'deployment.collided': {
          guard: ({ context, event }) => isBeingCreated(context, event.name),
          actions: assign(({ context }) => ({ collisions: context.collisions + 1, making: undefined })),
        },
        'deployment.refused': {
          guard: ({ context, event }) => isBeingCreated(context, event.name),
          actions: assign(({ context, event: { message, at } }) => ({
            making: undefined,
            refusal: { ...refusedAgain(context.refusal, at), message },
          })),
        },
      },
    },
    progressing: { tags: 'settled', always: leave('progressing') },
    available: {
      tags: 'settled',
      entry: enqueueActions(({ context, enqueue }) => {
        const announcement = rolloutComplete(context);
        if (announcement) enqueue(announcement);
        enqueue.assign({ completedGeneration: context.generation });
      }),
      always: leave('available'),
    },
    paused: {
      tags: 'settled',
      entry: { type: 'announce', params: { fact: 'paused' } },
      always: leave('paused'),
    },
    stalled: {
      tags: 'settled',
      entry: { type: 'announce', params: { fact: 'stalled' } },
      always: leave('stalled'),
    },
    gone: { type: 'final' },
  },
});
