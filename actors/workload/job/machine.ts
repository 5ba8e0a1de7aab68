// State machine of a Job. It counts its finished pods, creates missing pods and deletes excess ones.
//
// Stored names: `making`, `ending` and `releasing` hold the pods to create, to delete, and to remove the tracking
// finalizer from. `drawn` counts the generated names, `tally` holds the pod counts, and `seenAt` is the view revision
// of the last reconcile. `heldUntil` is the end of the creation backoff, and `target` is the outcome of a Job that is
// finishing.
//
// Events: `job.seen` carries the observed pods, and `job.unmade` lists those that could not be created. The timer
// `job.again` ends the backoff.

import { assign, enqueueActions, setup } from 'xstate';
import { withGeneratedSelector } from '../../../schemas/workload/job.ts';
import { effect } from '../../machines/index.ts';
import { derivedStates, kernelEffects, machineTypes } from '../../resources/index.ts';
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
import { type JobContext, needsJobUpdate, planJob } from './plan.ts';

type Uids = Readonly<Record<string, string>>;

function hasPendingWrites({ making, ending, releasing }: JobContext): boolean {
  return making.length + Object.keys(ending).length + Object.keys(releasing).length > 0;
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

export const { stateFor } = states;

const writes = pendingWrites(states, 'scaling', {
  createPods: (context) => ({ pods: trackedPodsNamed(context, context.making) }),
  deletePods: ({ ending }) => ({ pods: ending }),
  releasePods: ({ releasing }) => ({ pods: releasing }),
});

export const jobMachine = setup({
  types: machineTypes<JobContext, JobEvent>(),
  actions: {
    ...kernelEffects,
    createPods: effect<{ pods: Readonly<Record<string, TrackedPod>> }>(),
    deletePods: effect<{ pods: Uids }>(),
    releasePods: effect<{ pods: Uids }>(),
    expire: effect(),
    setTimers: enqueueActions(({ context, event: { at }, enqueue }) => {
      const deadlines = deadlinesOf(context);
      for (const type of JOB_TIMERS) setDeadline(enqueue, type, deadlines[type], at);
    }),
  },
  guards: states.guards,
}).createMachine({
  id: 'job',
  context: ({ input }) => ({
    ...input,
    drawn: 0,
    pods: {},
    making: [],
    ending: {},
    releasing: {},
    succeeded: 0,
    failed: 0,
    completed: [],
    failures: 0,
    refusals: 0,
    tally: { active: 0, ready: 0, terminating: 0 },
    conditions: [],
    seenAt: 0,
    generation: 0,
  }),
  initial: 'running',
  on: {
    'object.created': {
      actions: assign(({ context }) => ({ object: withGeneratedSelector(context.object) })),
    },
    'object.deleted': '.gone',
    'dependents.outdated': { actions: { type: 'writeObjects', params: ({ event }) => event } },
    'job.seen': {
      guard: ({ context, event }) => needsJobUpdate(context, event, event.at),
      actions: enqueueActions(({ context, event, enqueue }) => {
        const after = planJob(context, event, event.at);
        enqueue.assign({ heldUntil: undefined, ...after });
        enqueue('setTimers');
        for (const params of conditionEvents(context.conditions, after.conditions))
          enqueue({ type: 'note', params });
        const end = !finishedCondition(context.conditions) && finishedCondition(after.conditions);
        if (end) enqueue({ type: 'announce', params: { fact: end.type.toLowerCase(), reason: end.reason } });
        const making = after.making.filter((name) => !context.making.includes(name));
        const added = writes.added(context, {
          createPods: { pods: trackedPodsNamed(after, making) },
          deletePods: { pods: addedEntries(context.ending, after.ending) },
          releasePods: { pods: addedEntries(context.releasing, after.releasing) },
        });
        for (const write of added) enqueue(write);
      }),
    },
    'job.again': { actions: assign({ heldUntil: undefined }) },
    'job.overdue': {
      guard: ({ context }) => !context.target,
      actions: assign({ target: DEADLINE_EXCEEDED }),
    },
    'job.expired': '.expiring',
  },
  states: {
    scaling: {
      ...writes.stateConfig,
      on: {
        'job.unmade': {
          actions: enqueueActions(({ context, event: { names, message, at }, enqueue }) => {
            const { refusals, heldUntil = 0 } = context;
            const pods = Object.entries(context.pods).filter(([name]) => !names.includes(name));
            const making = context.making.filter((name) => !names.includes(name));
            enqueue.assign({ pods: Object.fromEntries(pods), making });
            if (message === undefined) return;
            const until = at + retryDelayMs(refusals + 1);
            enqueue.assign({ refusals: refusals + 1, heldUntil: Math.max(heldUntil, until) });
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
function deadlinesOf({ object, target, conditions, startedAt, heldUntil, indexRetries }: JobContext) {
  const { activeDeadlineSeconds, suspend, ttlSecondsAfterFinished } = object.spec!;
  const end = finishedCondition(conditions);
  const isTimed = startedAt !== undefined && activeDeadlineSeconds !== undefined && !target && !suspend;
  const hasTtl = end && ttlSecondsAfterFinished !== undefined;
  return {
    'job.again': target ? undefined : (heldUntil ?? nextIndexRetry(indexRetries)),
    'job.overdue': isTimed ? startedAt + activeDeadlineSeconds * 1_000 : undefined,
    'job.expired': hasTtl ? end.changedAt + ttlSecondsAfterFinished * 1_000 : undefined,
  };
}
