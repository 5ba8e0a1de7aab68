// The agent's state machine of one pod: mounts volumes, creates the sandbox, runs the init containers in order and then
// the regular ones. On termination, sidecars stop last, in reverse order. Each container has its own machine; this one
// only learns that a container has started or terminated permanently. It performs no I/O. A pod that is adopted after
// an agent restart takes the same path, because starting a running container adopts it. In events and effects, `at` is
// the time of the event, and `later` lists the containers that stop afterwards.

import { assign, setup } from 'xstate';
import { backOff } from '../../../../schemas/back-off.ts';
import { eventOf } from '../../../resources/index.ts';
import type { PodContext, PodEvent, PodSettings, SandboxInfo } from './events.ts';
import { containersToStopLater, containersToStopNow, stopDeadlineOf } from './stop-order.ts';

const MOUNT_RETRY_MS = 500;
const MAX_MOUNT_RETRY_MS = 122_000;
const SANDBOX_RETRY_MS = 1_000;
const MAX_SANDBOX_RETRY_MS = 60_000;

const liveWithout = (context: PodContext, event: PodEvent) =>
  context.live.filter((name) => name !== eventOf(event, 'container.ended').name);

export const podMachine = setup({
  types: { context: {} as PodContext, events: {} as PodEvent, tags: {} as 'settled' },
  actions: {
    mountVolumes: () => {},
    createSandbox: (_, _params: { attempt: number }) => {},
    startContainers: (_, _params: { names: readonly string[] }) => {},
    watchDeadline: () => {},
    drainEndpoints: (_, _params: { sandbox: SandboxInfo | undefined; deadline: number }) => {},
    stopContainers: (
      _,
      _params: { names: readonly string[]; deadline: number; later: readonly string[] },
    ) => {},
    release: (_, _params: { sandboxId: string | undefined }) => {},
    remove: () => {},
    setSandbox: assign(({ event }) => {
      const { sandbox } = eventOf(event, 'sandbox.ready', 'pod.adopted');
      return { sandbox, attempt: sandbox?.attempt ?? 0, failedAttempts: 0 };
    }),
    /** Once a regular container exists, the init containers count as done. */
    setAdopted: assign(({ context: { settings }, event }) => {
      const { isInitialized } = eventOf(event, 'pod.adopted');
      return isInitialized ? { initDone: settings.init.length, live: settings.sidecars } : {};
    }),
    clearFailedAttempts: assign({ failedAttempts: 0 }),
    countFailedAttempt: assign({ failedAttempts: ({ context }) => context.failedAttempts + 1 }),
    nextSandbox: assign({
      attempt: ({ context }) => context.attempt + 1,
      sandbox: undefined,
      initDone: 0,
      live: [],
    }),
    addNextContainers: assign(({ context }) => {
      const { init, main } = context.settings;
      const next = init[context.initDone];
      return { live: [...context.live, ...(next === undefined ? main : [next])] };
    }),
    removeTerminated: assign(({ context, event }) => ({
      live: liveWithout(context, event),
      at: eventOf(event, 'container.ended').at,
    })),
    setDrainedAt: assign({ at: ({ event }) => eventOf(event, 'services.left').at }),
    setSidecarStarted: assign(({ context }) => ({ initDone: context.initDone + 1 })),
    setInitDone: assign(({ context, event }) => ({
      live: liveWithout(context, event),
      initDone: context.initDone + 1,
    })),
    setInitFailure: assign(({ context, event }) => ({ live: liveWithout(context, event), initFailed: true })),
    setStop: assign(({ context, event }) => {
      const { graceSeconds, deadline, at } = eventOf(event, 'pod.stop');
      // A stop request never extends an existing deadline.
      return {
        graceSeconds,
        graceEndsAt: context.graceEndsAt > 0 ? Math.min(context.graceEndsAt, deadline) : deadline,
        at,
      };
    }),
    /** The pod terminates without a stop request. The grace period is the spec's unless the event overrides it. */
    setTerminationDeadline: assign(({ context, event }) => {
      const { at, graceSeconds = context.settings.graceSeconds }: { at: number; graceSeconds?: number } =
        eventOf(event, 'pod.expired', 'container.ended', 'sandbox.lost');
      return { graceEndsAt: at + graceSeconds * 1_000, at };
    }),
    setFailure: assign(({ event }) => ({ failure: eventOf(event, 'pod.expired', 'pod.refused').failure })),
  },
  guards: {
    isStopping: ({ context }) => context.graceSeconds !== undefined,
    isTerminating: ({ context }) => context.graceSeconds !== undefined || context.failure !== undefined,
    isStopped: ({ context }) => context.graceSeconds !== undefined && context.live.length === 0,
    isEmpty: ({ context }) => context.live.length === 0,
    isLast: ({ context, event }) =>
      liveWithout(context, event).every((name) => context.settings.sidecars.includes(name)),
    isNextSidecar: ({ context: { settings, initDone }, event }) => {
      const { name } = eventOf(event, 'container.started');
      return settings.sidecars.includes(name) && settings.init[initDone] === name;
    },
    /** Whether this exit allows the next container in the stop order to be stopped. */
    isNextStopDue: ({ context, event }) => {
      const { name, at } = eventOf(event, 'container.ended');
      const after = { ...context, live: liveWithout(context, event), at };
      const before = containersToStopNow(context).filter((one) => one !== name);
      return containersToStopNow(after).some((one) => !before.includes(one));
    },
    isReady: ({ event }) => eventOf(event, 'pod.adopted').ready,
    /** Saves the transition through `next` for most pods. */
    mayStartMain: ({ context }) => context.failure === undefined && context.settings.init.length === 0,
    hasInit: ({ context }) => context.initDone < context.settings.init.length,
    /** A sidecar only terminates permanently with its pod, so its exit code is ignored. */
    hasSucceeded: ({ context, event }) => {
      const { ok, name } = eventOf(event, 'container.ended');
      return ok || context.settings.sidecars.includes(name);
    },
    isForced: ({ event }) => eventOf(event, 'pod.stop').graceSeconds === 0,
    hasEarlierDeadline: ({ context, event }) =>
      context.graceSeconds === undefined || eventOf(event, 'pod.stop').deadline < context.graceEndsAt,
    mustReplaceSandbox: ({ event }) => eventOf(event, 'pod.adopted').mustReplace,
    /** With `restartPolicy: Never`, a sandbox is only replaced if no container was created in it. */
    mayReplaceSandbox: ({ context, event }) =>
      context.settings.restartPolicy !== 'Never' || eventOf(event, 'sandbox.lost').isUnused === true,
  },
  delays: {
    mountRetry: ({ context }) => backOff(context.failedAttempts - 1, MOUNT_RETRY_MS, MAX_MOUNT_RETRY_MS),
    sandboxRetry: ({ context }) =>
      backOff(context.failedAttempts - 1, SANDBOX_RETRY_MS, MAX_SANDBOX_RETRY_MS),
    removeRetry: ({ context }) => backOff(context.failedAttempts - 1, 200, 10_000),
  },
}).createMachine({
  id: 'pod',
  context: {
    settings: {} as PodSettings,
    attempt: 0,
    failedAttempts: 0,
    initDone: 0,
    live: [],
    initFailed: false,
    graceEndsAt: 0,
    at: 0,
  },
  initial: 'idle',
  on: { 'deadline.changed': { actions: 'watchDeadline' } },
  states: {
    idle: {
      on: {
        'pod.run': { target: 'mounting', actions: 'watchDeadline' },
        'pod.adopted': [
          { guard: 'isReady', target: 'next', actions: ['setSandbox', 'setAdopted', 'watchDeadline'] },
          {
            guard: 'mustReplaceSandbox',
            target: 'mounting',
            actions: ['setSandbox', 'nextSandbox', 'watchDeadline'],
          },
          { target: 'next', actions: ['setSandbox', 'setAdopted'] },
        ],
        'pod.stop': { target: 'removing', actions: 'setStop' },
      },
    },
    mounting: {
      entry: 'mountVolumes',
      on: {
        'volumes.ready': [
          { guard: 'isStopping', target: 'removing' },
          { guard: 'isTerminating', target: 'ended' },
          { target: 'creatingSandbox', actions: 'clearFailedAttempts' },
        ],
        'volumes.failed': [
          { guard: 'isStopping', target: 'removing' },
          { guard: 'isTerminating', target: 'ended' },
          { target: 'mountBackOff', actions: 'countFailedAttempt' },
        ],
        'pod.stop': { actions: 'setStop' },
        'pod.expired': { actions: 'setFailure' },
      },
    },
    // Retries immediately when a missing volume source appears.
    mountBackOff: {
      after: { mountRetry: 'mounting' },
      on: {
        'volumes.changed': 'mounting',
        'pod.stop': { target: 'removing', actions: 'setStop' },
        'pod.expired': { target: 'ended', actions: 'setFailure' },
      },
    },
    creatingSandbox: {
      entry: { type: 'createSandbox', params: ({ context }) => ({ attempt: context.attempt }) },
      on: {
        'sandbox.ready': [
          { guard: 'isStopping', target: 'removing', actions: 'setSandbox' },
          { guard: 'mayStartMain', target: 'running', actions: ['setSandbox', 'addNextContainers'] },
          { target: 'next', actions: 'setSandbox' },
        ],
        'sandbox.failed': [
          { guard: 'isStopping', target: 'removing' },
          { guard: 'isTerminating', target: 'ended' },
          { target: 'sandboxBackOff', actions: 'countFailedAttempt' },
        ],
        'pod.stop': { actions: 'setStop' },
        'pod.refused': [
          { guard: 'isStopping', target: 'removing' },
          { target: 'ended', actions: 'setFailure' },
        ],
        'pod.expired': { actions: ['setFailure', 'setTerminationDeadline'] },
      },
    },
    sandboxBackOff: {
      after: { sandboxRetry: 'creatingSandbox' },
      on: {
        'pod.stop': { target: 'removing', actions: 'setStop' },
        'pod.expired': { target: 'ended', actions: 'setFailure' },
      },
    },
    next: {
      always: [
        { guard: 'isTerminating', target: 'stopping' },
        { guard: 'hasInit', target: 'initialising', actions: 'addNextContainers' },
        { target: 'running', actions: 'addNextContainers' },
      ],
    },
    initialising: {
      entry: { type: 'startContainers', params: ({ context }) => ({ names: context.live }) },
      on: {
        'pod.updated': { target: 'initialising', reenter: true },
        'container.started': { guard: 'isNextSidecar', target: 'next', actions: 'setSidecarStarted' },
        'container.ended': [
          { guard: 'hasSucceeded', target: 'next', actions: 'setInitDone' },
          { target: 'stopping', actions: ['setInitFailure', 'setTerminationDeadline'] },
        ],
        'sandbox.lost': [
          { guard: 'mayReplaceSandbox', target: 'creatingSandbox', actions: 'nextSandbox' },
          { target: 'stopping', actions: 'setTerminationDeadline' },
        ],
        'pod.expired': { target: 'stopping', actions: ['setFailure', 'setTerminationDeadline'] },
        'pod.stop': { target: 'stopping', actions: 'setStop' },
      },
    },
    running: {
      tags: 'settled',
      // Includes the init containers, so that adopted ones report their exit status.
      entry: {
        type: 'startContainers',
        params: ({ context: { settings } }) => ({ names: [...settings.init, ...settings.main] }),
      },
      on: {
        'pod.updated': { target: 'running', reenter: true },
        'container.ended': [
          { guard: 'isLast', target: 'stopping', actions: ['removeTerminated', 'setTerminationDeadline'] },
          { actions: 'removeTerminated' },
        ],
        'sandbox.lost': [
          { guard: 'mayReplaceSandbox', target: 'creatingSandbox', actions: 'nextSandbox' },
          { target: 'stopping', actions: 'setTerminationDeadline' },
        ],
        'pod.expired': { target: 'leaving', actions: ['setFailure', 'setTerminationDeadline'] },
        'pod.stop': [
          { guard: 'isForced', target: 'stopping', actions: 'setStop' },
          { target: 'leaving', actions: 'setStop' },
        ],
      },
    },
    // Removes the pod from Service routing and from its NATS queue groups before its containers are stopped.
    leaving: {
      entry: {
        type: 'drainEndpoints',
        params: ({ context }) => ({ sandbox: context.sandbox, deadline: context.graceEndsAt }),
      },
      on: {
        'services.left': { target: 'stopping', actions: 'setDrainedAt' },
        'effect.failed': 'stopping',
        'sandbox.lost': 'stopping',
        'container.ended': [
          { guard: 'isLast', target: 'stopping', actions: 'removeTerminated' },
          { actions: 'removeTerminated' },
        ],
        'pod.stop': [
          { guard: 'isForced', target: 'stopping', actions: 'setStop' },
          { guard: 'hasEarlierDeadline', target: 'leaving', reenter: true, actions: 'setStop' },
        ],
      },
    },
    stopping: {
      entry: {
        type: 'stopContainers',
        params: ({ context }) => ({
          names: containersToStopNow(context),
          deadline: stopDeadlineOf(context),
          later: containersToStopLater(context),
        }),
      },
      always: [
        { guard: 'isStopped', target: 'removing' },
        { guard: 'isEmpty', target: 'ended' },
      ],
      on: {
        'container.ended': [
          { guard: 'isNextStopDue', target: 'stopping', reenter: true, actions: 'removeTerminated' },
          { actions: 'removeTerminated' },
        ],
        'pod.stop': { guard: 'hasEarlierDeadline', target: 'stopping', reenter: true, actions: 'setStop' },
      },
    },
    // All containers have terminated and will not restart.
    ended: {
      tags: 'settled',
      entry: { type: 'release', params: ({ context }) => ({ sandboxId: context.sandbox?.id }) },
      on: { 'pod.stop': { target: 'removing', actions: 'setStop' } },
    },
    removing: {
      entry: 'remove',
      on: {
        'pod.removed': 'gone',
        'effect.failed': { target: 'removeBackOff', actions: 'countFailedAttempt' },
      },
    },
    removeBackOff: { after: { removeRetry: 'removing' } },
    gone: { type: 'final' },
  },
});
