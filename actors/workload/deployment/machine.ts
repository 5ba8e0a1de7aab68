// State machine of a Deployment. It creates the ReplicaSet for the current template, scales each ReplicaSet, and
// deletes those beyond the revision history limit. During a trial it is `progressing`, and after a rejection `stalled`.

import { assign, enqueueActions, setup } from 'xstate';
import { findCondition } from '../../../schemas/conditions.ts';
import { sameJson } from '../../../schemas/json.ts';
import { effect } from '../../machines/index.ts';
import { builtInTypes, derivedStates, kernelEffects } from '../../resources/index.ts';
import { recordRefusal } from '../back-off.ts';
import { setDeadline } from '../deadline.ts';
import { pendingWrites } from '../pending-writes.ts';
import { addedEntries } from '../pods.ts';
import { rolloutComplete } from '../rollout.ts';
import {
  type Condition,
  deploymentConditions,
  PROGRESS_DEADLINE_EXCEEDED,
  progressDeadlineAt,
  ZERO_TOTALS,
} from './conditions.ts';
import type { DeploymentEvent } from './events.ts';
import { type DeploymentContext, needsDeploymentUpdate, planRollout } from './plan.ts';
import type { ReadTrial } from './trial/effects.ts';
import { isHeldBack, isRejected, type Trial } from './trial/trial.ts';
import { isNextReading, READING_INTERVAL_MS, withReading } from './trial/verdict.ts';

/** The fields that a plan omits to clear them. */
const UNPLANNED = {
  setToCreate: undefined,
  newest: undefined,
  refusal: undefined,
  trial: undefined,
  accepted: undefined,
  discarded: undefined,
};

function hasPendingWrites({ setToCreate, scaleRequests, setsToDelete }: DeploymentContext): boolean {
  return !!setToCreate || Object.keys(scaleRequests).length + Object.keys(setsToDelete).length > 0;
}

function isPastDeadline({ conditions }: DeploymentContext): boolean {
  return conditions.some(({ reason }) => reason === PROGRESS_DEADLINE_EXCEEDED);
}

function isRolledOut({ object, totals, generation, trial }: DeploymentContext): boolean {
  const { replicas = 1 } = object.spec!;
  const isComplete = [totals.replicas, totals.updated, totals.available].every((count) => count === replicas);
  return isComplete && generation === object.metadata.generation && !isHeldBack(trial);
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

const failureOf = ({ conditions }: DeploymentContext) => findCondition(conditions, 'ReplicaFailure')?.message;

/** The conditions when time has passed or the trial has ended, and no ReplicaSet has changed. */
function conditionsAt(context: DeploymentContext, at: number): Condition[] {
  const { object, conditions, totals, newest, refusal, trial } = context;
  return deploymentConditions(conditions, {
    spec: object.spec!,
    set: newest,
    isCreated: false,
    previousTotals: totals,
    totals,
    failure: failureOf(context),
    refusal: refusal?.message,
    trial,
    at,
  });
}

/** The effect that a trial needs now: its next reading, or the end of a rejected pod. */
function trialEffect({ trial, newest: set, totals }: DeploymentContext, at: number) {
  if (isRejected(trial) && set !== undefined && totals.terminating > 0)
    return { type: 'stopRejected', params: { set } } as const;
  // The last reading is in the future if the clock was set back.
  if (!trial?.run || Math.abs(at - trial.run.readAt) < READING_INTERVAL_MS) return undefined;
  const { template, judgesWork, run } = trial;
  const params = { template, startedAt: run.startedAt, number: run.readings, set, judgesWork };
  return { type: 'readTrial', params } as const;
}

/** The Event and the fact of a verdict that the step has reached. */
function verdictEffects(before: Trial | undefined, after: Trial | undefined, replicaSet: string | undefined) {
  if (!after?.verdict || after.verdict === before?.verdict) return [];
  const { isPassed, reason, message } = after.verdict;
  if (isPassed)
    return [{ type: 'note', params: { type: 'Normal', reason: 'TrialPassed', message } }] as const;
  return [
    { type: 'note', params: { type: 'Warning', reason: 'ReleaseRejected', message } },
    { type: 'announce', params: { fact: 'rejected', replicaSet, reason, message } },
  ] as const;
}

export const deploymentMachine = setup({
  types: builtInTypes<DeploymentContext, DeploymentEvent>(),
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
    readTrial: effect<ReadTrial>(),
    stopRejected: effect<{ set: string }>(),
    checkProgress: assign(({ context, event }) => ({ conditions: conditionsAt(context, event.at) })),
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
    'deployment.seen': [
      {
        guard: ({ context, event }) => needsDeploymentUpdate(context, event, event.at),
        actions: enqueueActions(({ context, event, enqueue }) => {
          const { context: after, scaleRequests } = planRollout(context, event, event.at);
          enqueue.assign({ ...UNPLANNED, ...after });
          enqueue('setProgressDeadline');
          const { setToCreate } = after;
          const sets = addedEntries(context.setsToDelete, after.setsToDelete);
          const added = writes.added(context, {
            createSet: !!setToCreate && !sameJson(setToCreate, context.setToCreate) && { setToCreate },
            scaleSets: Object.keys(scaleRequests).length > 0 && { scaleRequests },
            deleteSets: Object.keys(sets).length > 0 && { sets },
          });
          for (const write of added) enqueue(write);
          for (const one of verdictEffects(context.trial, after.trial, after.newest)) enqueue(one);
        }),
      },
      {
        guard: ({ context, event }) => trialEffect(context, event.at) !== undefined,
        actions: enqueueActions(({ context, event, enqueue }) => enqueue(trialEffect(context, event.at)!)),
      },
    ],
    'deployment.tried': {
      guard: ({ context, event }) =>
        isNextReading(context.trial, event) && context.generation === context.object.metadata.generation,
      actions: enqueueActions(({ context, event, enqueue }) => {
        const failure = context.refusal?.message ?? failureOf(context);
        const trial = withReading(context.trial!, context.object, event, failure);
        enqueue.assign({ trial });
        if (!trial.verdict) return;
        enqueue('checkProgress');
        enqueue('setProgressDeadline');
        for (const one of verdictEffects(context.trial, trial, context.newest)) enqueue(one);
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
