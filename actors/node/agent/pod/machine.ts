// The agent's state machine of one pod: mounts volumes, creates the sandbox, runs the init containers in order and then
// the regular ones. On termination, sidecars stop last, in reverse order. Each container has its own machine; this one
// only learns that a container has started or terminated permanently. It performs no I/O. A pod that is adopted after
// an agent restart takes the same path, because starting a running container adopts it.

import { assign, setup } from 'xstate';
import { backOff } from '../../../../schemas/back-off.ts';
import { eventOf } from '../../../kernel/registry/machine-types.ts';
import type { PodContext, PodEvent, PodSettings, SandboxFound } from './events.ts';
import { turnBy, turnOf, waitingOf } from './turns.ts';

const MOUNT_RETRY_MS = 500;
const MOST_MOUNT_RETRY_MS = 122_000;
const SANDBOX_RETRY_MS = 1_000;
const MOST_SANDBOX_RETRY_MS = 60_000;

const without = (context: PodContext, event: PodEvent) =>
  context.live.filter((name) => name !== eventOf(event, 'container.ended').name);

export const podMachine = setup({
  types: { context: {} as PodContext, events: {} as PodEvent, tags: {} as 'settled' },
  actions: {
    mountVolumes: () => {},
    createSandbox: (_, _params: { attempt: number }) => {},
    startContainers: (_, _params: { names: readonly string[] }) => {},
    watchDeadline: () => {},
    leaveServices: (_, _params: { sandbox: SandboxFound | undefined; by: number }) => {},
    stopContainers: (_, _params: { names: readonly string[]; by: number; later: readonly string[] }) => {},
    release: (_, _params: { sandboxId: string | undefined }) => {},
    remove: () => {},
    keepSandbox: assign(({ event }) => {
      const { sandbox } = eventOf(event, 'sandbox.ready', 'pod.adopted');
      return { sandbox, attempt: sandbox.attempt, tries: 0 };
    }),
    /** Once a regular container exists, the init containers count as done. */
    keepAdopted: assign(({ context: { settings }, event }) => {
      const { isInitialized } = eventOf(event, 'pod.adopted');
      return isInitialized ? { initDone: settings.init.length, live: settings.sidecars } : {};
    }),
    clearTries: assign({ tries: 0 }),
    countTry: assign({ tries: ({ context }) => context.tries + 1 }),
    nextSandbox: assign({
      attempt: ({ context }) => context.attempt + 1,
      sandbox: undefined,
      initDone: 0,
      live: [],
    }),
    keepLive: assign(({ context }) => {
      const { init, main } = context.settings;
      const next = init[context.initDone];
      return { live: [...context.live, ...(next === undefined ? main : [next])] };
    }),
    keepEnded: assign(({ context, event }) => ({
      live: without(context, event),
      at: eventOf(event, 'container.ended').at,
    })),
    keepLeft: assign({ at: ({ event }) => eventOf(event, 'services.left').at }),
    keepInitStarted: assign(({ context }) => ({ initDone: context.initDone + 1 })),
    keepInitDone: assign(({ context, event }) => ({
      live: without(context, event),
      initDone: context.initDone + 1,
    })),
    keepInitFailure: assign(({ context, event }) => ({ live: without(context, event), initFailed: true })),
    keepStop: assign(({ context, event }) => {
      const { graceSeconds, by, at } = eventOf(event, 'pod.stop');
      // A stop request never extends an existing deadline.
      return { graceSeconds, endBy: context.endBy > 0 ? Math.min(context.endBy, by) : by, at };
    }),
    /** The pod terminates without a stop request. The grace period is the spec's unless the event overrides it. */
    keepEnd: assign(({ context, event }) => {
      const { at, graceSeconds = context.settings.graceSeconds }: { at: number; graceSeconds?: number } =
        eventOf(event, 'pod.expired', 'container.ended', 'sandbox.lost');
      return { endBy: at + graceSeconds * 1_000, at };
    }),
    keepFailure: assign(({ event }) => ({ failure: eventOf(event, 'pod.expired', 'pod.refused').failure })),
  },
  guards: {
    isStopping: ({ context }) => context.graceSeconds !== undefined,
    isOver: ({ context }) => context.graceSeconds !== undefined || context.failure !== undefined,
    isStopped: ({ context }) => context.graceSeconds !== undefined && context.live.length === 0,
    isEmpty: ({ context }) => context.live.length === 0,
    isLast: ({ context, event }) =>
      without(context, event).every((name) => context.settings.sidecars.includes(name)),
    isNextSidecar: ({ context: { settings, initDone }, event }) => {
      const { name } = eventOf(event, 'container.started');
      return settings.sidecars.includes(name) && settings.init[initDone] === name;
    },
    /** Whether this exit allows the next container in the stop order to be stopped. */
    isTurnOver: ({ context, event }) => {
      const { name, at } = eventOf(event, 'container.ended');
      const left = { ...context, live: without(context, event), at };
      const before = turnOf(context).filter((one) => one !== name);
      return turnOf(left).some((one) => !before.includes(one));
    },
    isReady: ({ event }) => eventOf(event, 'pod.adopted').ready,
    hasInit: ({ context }) => context.initDone < context.settings.init.length,
    /** A sidecar only terminates permanently with its pod, so its exit code is ignored. */
    endedWell: ({ context, event }) => {
      const { ok, name } = eventOf(event, 'container.ended');
      return ok || context.settings.sidecars.includes(name);
    },
    isForced: ({ event }) => eventOf(event, 'pod.stop').graceSeconds === 0,
    isSooner: ({ context, event }) =>
      context.graceSeconds === undefined || eventOf(event, 'pod.stop').by < context.endBy,
    mustReplaceSandbox: ({ event }) => eventOf(event, 'pod.adopted').mustReplace,
    /** With `restartPolicy: Never`, a sandbox is only replaced if no container was created in it. */
    mayReplaceSandbox: ({ context, event }) =>
      context.settings.restartPolicy !== 'Never' || eventOf(event, 'sandbox.lost').isUnused === true,
  },
  delays: {
    mountRetry: ({ context }) => backOff(context.tries - 1, MOUNT_RETRY_MS, MOST_MOUNT_RETRY_MS),
    sandboxRetry: ({ context }) => backOff(context.tries - 1, SANDBOX_RETRY_MS, MOST_SANDBOX_RETRY_MS),
    removeRetry: ({ context }) => backOff(context.tries - 1, 200, 10_000),
  },
}).createMachine({
  id: 'pod',
  context: {
    settings: {} as PodSettings,
    attempt: 0,
    tries: 0,
    initDone: 0,
    live: [],
    initFailed: false,
    endBy: 0,
    at: 0,
  },
  initial: 'idle',
  on: { 'deadline.changed': { actions: 'watchDeadline' } },
  states: {
    idle: {
      on: {
        'pod.run': { target: 'mounting', actions: 'watchDeadline' },
        'pod.adopted': [
          { guard: 'isReady', target: 'next', actions: ['keepSandbox', 'keepAdopted', 'watchDeadline'] },
          {
            guard: 'mustReplaceSandbox',
            target: 'mounting',
            actions: ['keepSandbox', 'nextSandbox', 'watchDeadline'],
          },
          { target: 'next', actions: ['keepSandbox', 'keepAdopted'] },
        ],
        'pod.stop': { target: 'removing', actions: 'keepStop' },
      },
    },
    mounting: {
      entry: 'mountVolumes',
      on: {
        'volumes.ready': [
          { guard: 'isStopping', target: 'removing' },
          { guard: 'isOver', target: 'ended' },
          { target: 'creatingSandbox', actions: 'clearTries' },
        ],
        'volumes.failed': [
          { guard: 'isStopping', target: 'removing' },
          { guard: 'isOver', target: 'ended' },
          { target: 'mountBackOff', actions: 'countTry' },
        ],
        'pod.stop': { actions: 'keepStop' },
        'pod.expired': { actions: 'keepFailure' },
      },
    },
    // Retries immediately when a missing volume source appears.
    mountBackOff: {
      after: { mountRetry: 'mounting' },
      on: {
        'volumes.changed': 'mounting',
        'pod.stop': { target: 'removing', actions: 'keepStop' },
        'pod.expired': { target: 'ended', actions: 'keepFailure' },
      },
    },
    creatingSandbox: {
      entry: { type: 'createSandbox', params: ({ context }) => ({ attempt: context.attempt }) },
      on: {
        'sandbox.ready': [
          { guard: 'isStopping', target: 'removing', actions: 'keepSandbox' },
          { target: 'next', actions: 'keepSandbox' },
        ],
        'sandbox.failed': [
          { guard: 'isStopping', target: 'removing' },
          { guard: 'isOver', target: 'ended' },
          { target: 'sandboxBackOff', actions: 'countTry' },
        ],
        'pod.stop': { actions: 'keepStop' },
        'pod.refused': [
          { guard: 'isStopping', target: 'removing' },
          { target: 'ended', actions: 'keepFailure' },
        ],
        'pod.expired': { actions: ['keepFailure', 'keepEnd'] },
      },
    },
    sandboxBackOff: {
      after: { sandboxRetry: 'creatingSandbox' },
      on: {
        'pod.stop': { target: 'removing', actions: 'keepStop' },
        'pod.expired': { target: 'ended', actions: 'keepFailure' },
      },
    },
    next: {
      always: [
        { guard: 'isOver', target: 'stopping' },
        { guard: 'hasInit', target: 'initialising', actions: 'keepLive' },
        { target: 'running', actions: 'keepLive' },
      ],
    },
    initialising: {
      entry: { type: 'startContainers', params: ({ context }) => ({ names: context.live }) },
      on: {
        'pod.updated': { target: 'initialising', reenter: true },
        'container.started': { guard: 'isNextSidecar', target: 'next', actions: 'keepInitStarted' },
        'container.ended': [
          { guard: 'endedWell', target: 'next', actions: 'keepInitDone' },
          { target: 'stopping', actions: ['keepInitFailure', 'keepEnd'] },
        ],
        'sandbox.lost': [
          { guard: 'mayReplaceSandbox', target: 'creatingSandbox', actions: 'nextSandbox' },
          { target: 'stopping', actions: 'keepEnd' },
        ],
        'pod.expired': { target: 'stopping', actions: ['keepFailure', 'keepEnd'] },
        'pod.stop': { target: 'stopping', actions: 'keepStop' },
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
          { guard: 'isLast', target: 'stopping', actions: ['keepEnded', 'keepEnd'] },
          { actions: 'keepEnded' },
        ],
        'sandbox.lost': [
          { guard: 'mayReplaceSandbox', target: 'creatingSandbox', actions: 'nextSandbox' },
          { target: 'stopping', actions: 'keepEnd' },
        ],
        'pod.expired': { target: 'leaving', actions: ['keepFailure', 'keepEnd'] },
        'pod.stop': [
          { guard: 'isForced', target: 'stopping', actions: 'keepStop' },
          { target: 'leaving', actions: 'keepStop' },
        ],
      },
    },
    // Removes the pod from Service routing before its containers are stopped.
    leaving: {
      entry: {
        type: 'leaveServices',
        params: ({ context }) => ({ sandbox: context.sandbox, by: context.endBy }),
      },
      on: {
        'services.left': { target: 'stopping', actions: 'keepLeft' },
        'effect.failed': 'stopping',
        'sandbox.lost': 'stopping',
        'container.ended': [
          { guard: 'isLast', target: 'stopping', actions: 'keepEnded' },
          { actions: 'keepEnded' },
        ],
        'pod.stop': [
          { guard: 'isForced', target: 'stopping', actions: 'keepStop' },
          { guard: 'isSooner', target: 'leaving', reenter: true, actions: 'keepStop' },
        ],
      },
    },
    stopping: {
      entry: {
        type: 'stopContainers',
        params: ({ context }) => ({ names: turnOf(context), by: turnBy(context), later: waitingOf(context) }),
      },
      always: [
        { guard: 'isStopped', target: 'removing' },
        { guard: 'isEmpty', target: 'ended' },
      ],
      on: {
        'container.ended': [
          { guard: 'isTurnOver', target: 'stopping', reenter: true, actions: 'keepEnded' },
          { actions: 'keepEnded' },
        ],
        'pod.stop': { guard: 'isSooner', target: 'stopping', reenter: true, actions: 'keepStop' },
      },
    },
    // All containers have terminated and will not restart.
    ended: {
      tags: 'settled',
      entry: { type: 'release', params: ({ context }) => ({ sandboxId: context.sandbox?.id }) },
      on: { 'pod.stop': { target: 'removing', actions: 'keepStop' } },
    },
    removing: {
      entry: 'remove',
      on: {
        'pod.removed': 'gone',
        'effect.failed': { target: 'removeBackOff', actions: 'countTry' },
      },
    },
    removeBackOff: { after: { removeRetry: 'removing' } },
    gone: { type: 'final' },
  },
});
