// State machine of a Job. It counts its finished pods, creates missing pods and deletes excess ones.

import { assign, enqueueActions, setup } from 'xstate';
import { withGeneratedSelector } from '../../../schemas/workload/job.ts';
import { effect } from '../../machines/index.ts';
import { builtInTypes, derivedStates, kernelEffects } from '../../resources/index.ts';
import { retryDelayMs } from '../back-off.ts';
import { REPEAT_MS } from '../batches.ts';
import { setDeadline } from '../deadline.ts';
import { pendingWrites } from '../pending-writes.ts';
import { addedEntries } from '../pods.ts';
import { conditionEvents, DEADLINE_EXCEEDED, finishedCondition } from './conditions.ts';
import type { TrackedPod } from './count.ts';
import type { JobEvent } from './events.ts';
import { JOB_TIMERS } from './events.ts';
import { nextIndexRetry } from './index-retries.ts';
import { expiryOf, isManagedElsewhere } from './managed-by.ts';
import { type JobContext, needsJobUpdate, planJob } from './plan.ts';

type Uids = Readonly<Record<string, string>>;

function hasPendingWrites({ podsToCreate, podsToDelete, podsToRelease }: JobContext): boolean {
  return podsToCreate.length + Object.keys(podsToDelete).length + Object.keys(podsToRelease).length > 0;
}

const states = derivedStates<JobContext>()([
  { state: 'scaling', guard: 'hasPendingWrites', when: hasPendingWrites },
  {
    state: 'complete',
    guard: 'isComplete',
    when: (job) => finishedCondition(job.conditions)?.type === 'Complete',
  },
  { state: 'failed', guard: 'hasFailed', when: (job) => !!finishedCondition(job.conditions) },
  { state: 'suspended', guard: 'isSuspended', when: (job) => !!job.object.spec!.suspend },
  { state: 'running', guard: 'isActive' },
]);

const writes = pendingWrites(states, 'scaling', {
  createPods: (context) => ({ pods: trackedPodsNamed(context, context.podsToCreate) }),
  deletePods: ({ podsToDelete }) => ({ pods: podsToDelete }),
  releasePods: ({ podsToRelease }) => ({ pods: podsToRelease }),
});

export const jobMachine = setup({
  types: builtInTypes<JobContext, JobEvent>(),
  actions: {
    ...kernelEffects,
    createPods: effect<{ pods: Readonly<Record<string, TrackedPod>> }>(),
    deletePods: effect<{ pods: Uids }>(),
    releasePods: effect<{ pods: Uids }>(),
    expire: effect(),
    setExpiry: enqueueActions(({ context, event: { at }, enqueue }) => {
      setDeadline(enqueue, 'job.expired', expiryOf(context.object), at);
    }),
    setTimers: enqueueActions(({ context, event: { at }, enqueue }) => {
      const deadlines = deadlinesOf(context);
      for (const type of JOB_TIMERS) setDeadline(enqueue, type, deadlines[type], at);
    }),
  },
  guards: { ...states.guards, isManagedElsewhere: ({ context }) => isManagedElsewhere(context) },
}).createMachine({
  id: 'job',
  context: ({ input }) => ({
    ...input,
    generatedNames: 0,
    pods: {},
    podsToCreate: [],
    podsToDelete: {},
    podsToRelease: {},
    succeeded: 0,
    failed: 0,
    completed: [],
    failures: 0,
    refusals: 0,
    podCounts: { active: 0, ready: 0, terminating: 0 },
    conditions: [],
    viewRevision: 0,
    generation: 0,
  }),
  initial: 'running',
  on: {
    'object.created': {
      actions: assign(({ context }) => ({ object: withGeneratedSelector(context.object) })),
    },
    'object.changed': { guard: 'isManagedElsewhere', actions: 'setExpiry' },
    'object.statusChanged': { guard: 'isManagedElsewhere', actions: 'setExpiry' },
    'object.deleted': '.gone',
    'dependents.outdated': { actions: { type: 'writeObjects', params: ({ event }) => event } },
    'job.seen': {
      guard: ({ context, event }) => !isManagedElsewhere(context) && needsJobUpdate(context, event, event.at),
      actions: enqueueActions(({ context, event, enqueue }) => {
        const after = planJob(context, event, event.at);
        enqueue.assign({ backoffUntil: undefined, ...after });
        enqueue('setTimers');
        for (const params of conditionEvents(context.conditions, after.conditions))
          enqueue({ type: 'note', params });
        const end = !finishedCondition(context.conditions) && finishedCondition(after.conditions);
        if (end) enqueue({ type: 'announce', params: { fact: end.type.toLowerCase(), reason: end.reason } });
        const podsToCreate = after.podsToCreate.filter((name) => !context.podsToCreate.includes(name));
        const added = writes.added(context, {
          createPods: { pods: trackedPodsNamed(after, podsToCreate) },
          deletePods: { pods: addedEntries(context.podsToDelete, after.podsToDelete) },
          releasePods: { pods: addedEntries(context.podsToRelease, after.podsToRelease) },
        });
        for (const write of added) enqueue(write);
      }),
    },
    'job.again': { actions: assign({ backoffUntil: undefined }) },
    'job.overdue': {
      guard: ({ context }) => !context.outcome,
      actions: assign({ outcome: DEADLINE_EXCEEDED }),
    },
    'job.expired': '.expiring',
  },
  states: {
    scaling: {
      ...writes.stateConfig,
      on: {
        'job.unmade': {
          actions: enqueueActions(({ context, event: { names, message, at }, enqueue }) => {
            const { refusals, backoffUntil = 0 } = context;
            const pods = Object.entries(context.pods).filter(([name]) => !names.includes(name));
            const podsToCreate = context.podsToCreate.filter((name) => !names.includes(name));
            enqueue.assign({ pods: Object.fromEntries(pods), podsToCreate });
            if (message === undefined) return;
            const until = at + retryDelayMs(refusals + 1);
            enqueue.assign({ refusals: refusals + 1, backoffUntil: Math.max(backoffUntil, until) });
            enqueue('setTimers');
          }),
        },
      },
    },
    running: { tags: 'settled', always: states.leave('running') },
    suspended: { tags: 'settled', always: states.leave('suspended') },
    complete: { tags: 'settled', always: states.enter('scaling') },
    failed: { tags: 'settled', always: states.enter('scaling') },
    // ttlSecondsAfterFinished has passed, and the Job deletes itself.
    expiring: { entry: 'expire', after: { [REPEAT_MS]: { target: 'expiring', reenter: true } } },
    gone: { type: 'final' },
  },
});

function trackedPodsNamed({ pods }: JobContext, names: readonly string[]): Record<string, TrackedPod> {
  return Object.fromEntries(names.map((name) => [name, pods[name]!]));
}

/** Returns the deadline of each timer, or undefined for a timer that is not needed. */
function deadlinesOf({ object, outcome, conditions, startedAt, backoffUntil, indexRetries }: JobContext) {
  const { activeDeadlineSeconds, suspend, ttlSecondsAfterFinished } = object.spec!;
  const end = finishedCondition(conditions);
  const isTimed = startedAt !== undefined && activeDeadlineSeconds !== undefined && !outcome && !suspend;
  const hasTtl = end && ttlSecondsAfterFinished !== undefined;
  return {
    'job.again': outcome ? undefined : (backoffUntil ?? nextIndexRetry(indexRetries)),
    'job.overdue': isTimed ? startedAt + activeDeadlineSeconds * 1_000 : undefined,
    'job.expired': hasTtl ? end.changedAt + ttlSecondsAfterFinished * 1_000 : undefined,
  };
}
