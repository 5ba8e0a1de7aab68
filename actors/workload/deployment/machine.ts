// State machine of a Deployment. It creates the ReplicaSet for the current template, scales each ReplicaSet, and
// deletes those beyond the revision history limit.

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

function hasPendingWrites({ setToCreate, scaleRequests, setsToDelete }: DeploymentContext): boolean {
  return !!setToCreate || Object.keys(scaleRequests).length + Object.keys(setsToDelete).length > 0;
}

function isPastDeadline({ conditions }: DeploymentContext): boolean {
  return conditions.some(({ reason }) => reason === PROGRESS_DEADLINE_EXCEEDED);
}

function isRolledOut({ object, totals, generation }: DeploymentContext): boolean {
  const { replicas = 1 } = object.spec!;
  const isComplete = [totals.replicas, totals.updated, totals.available].every((count) => count === replicas);
  return isComplete && generation === object.metadata.generation;
}

const states = derivedStates<DeploymentContext>()([
  { state: 'scaling', guard: 'hasPendingWrites', when: hasPendingWrites },
  { state: 'paused', guard: 'isPaused', when: ({ object }) => !!object.spec!.paused },
  { state: 'stalled', guard: 'isPastDeadline', when: isPastDeadline },
  { state: 'available', guard: 'isRolledOut', when: isRolledOut },
  { state: 'progressing', guard: 'isRollingOut' },
]);

const writes = pendingWrites(states, 'scaling', {
  createSet: ({ setToCreate }) => ({ setToCreate }),
  scaleSets: ({ scaleRequests }) => ({ scaleRequests }),
  deleteSets: ({ setsToDelete }) => ({ sets: setsToDelete }),
});

function isBeingCreated({ object, setToCreate }: DeploymentContext, name: string): boolean {
  return `${object.metadata.name}-${setToCreate?.hash}` === name;
}

export const deploymentMachine = setup({
  types: machineTypes<DeploymentContext, DeploymentEvent>(),
  actions: {
    ...kernelEffects,
    restartPods: effect<{ digest: string }>(),
    createSet: effect<Pick<DeploymentContext, 'setToCreate'>>(),
    scaleSets: effect<Pick<DeploymentContext, 'scaleRequests'>>(),
    deleteSets: effect<{ sets: DeploymentContext['setsToDelete'] }>(),
    setProgressDeadline: enqueueActions(({ context, event: { at }, enqueue }) => {
      setDeadline(
        enqueue,
        'deployment.overdue',
        progressDeadlineAt(context.conditions, context.object.spec!),
        at,
      );
    }),
    checkProgress: assign(({ context: { object, conditions, totals, newest, refusal }, event }) => {
      const failure = findCondition(conditions, 'ReplicaFailure')?.message;
      const inputs = {
        set: newest,
        isCreated: false,
        previousTotals: totals,
        totals,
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
    lastSequence: 0,
    scaleRequests: {},
    setsToDelete: {},
    collisions: 0,
    totals: ZERO_TOTALS,
    conditions: [],
    viewRevision: 0,
    generation: 0,
  }),
  initial: 'progressing',
  on: {
    'deployment.seen': {
      guard: ({ context, event }) => needsDeploymentUpdate(context, event, event.at),
      actions: enqueueActions(({ context, event, enqueue }) => {
        const { context: after, scaleRequests } = planRollout(context, event, event.at);
        enqueue.assign({ setToCreate: undefined, newest: undefined, refusal: undefined, ...after });
        enqueue('setProgressDeadline');
        const { setToCreate } = after;
        const sets = addedEntries(context.setsToDelete, after.setsToDelete);
        const added = writes.added(context, {
          createSet: !!setToCreate && !sameJson(setToCreate, context.setToCreate) && { setToCreate },
          scaleSets: Object.keys(scaleRequests).length > 0 && { scaleRequests },
          deleteSets: Object.keys(sets).length > 0 && { sets },
        });
        for (const write of added) enqueue(write);
      }),
    },
    'deployment.overdue': { actions: ['checkProgress', 'setProgressDeadline'] },
    'configuration.changed': { actions: { type: 'restartPods', params: ({ event }) => event } },
    'dependents.outdated': { actions: { type: 'writeObjects', params: ({ event }) => event } },
    'object.deleted': '.gone',
  },
  states: {
    scaling: {
      ...writes.stateConfig,
      on: {
        'deployment.collided': {
          guard: ({ context, event }) => isBeingCreated(context, event.name),
          actions: assign(({ context }) => ({ collisions: context.collisions + 1, setToCreate: undefined })),
        },
        'deployment.refused': {
          guard: ({ context, event }) => isBeingCreated(context, event.name),
          actions: assign(({ context, event: { message, at } }) => ({
            setToCreate: undefined,
            refusal: { ...recordRefusal(context.refusal, at), message },
          })),
        },
      },
    },
    progressing: { tags: 'settled', always: states.leave('progressing') },
    available: {
      tags: 'settled',
      entry: enqueueActions(({ context, enqueue }) => {
        const { announcement, completed } = rolloutComplete(context);
        if (announcement) enqueue(announcement);
        enqueue.assign(completed);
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
