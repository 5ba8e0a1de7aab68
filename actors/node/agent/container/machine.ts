// One container's decisions: pull, create, start, and what to do when it ends. Never touches the world: what a state
// wants is asked for on entry, and comes back as an event. Times come in events, so that back-off is exact and pure.
// The state is volatile: after a crash of the agent it is worked out anew from what the runtime remembers.

import type { ContainerSettings } from './run.ts';
import { containerSetup, FRESH } from './setup-machine.ts';

/** A container that runs is to end: after its hook, if there is one and time for it. */
const STOP = [
  { guard: 'mustPreStop', target: 'preStopping', actions: ['keepStop', 'noteStopping'] },
  { target: 'stopping', actions: ['keepStop', 'noteStopping'] },
] as const;

/** A probe says that it is not well. */
const ILL = [
  { guard: 'hasPreStop', target: 'preStopping', actions: ['keepIllness', 'noteIllness'] },
  { target: 'stopping', actions: ['keepIllness', 'noteIllness'] },
] as const;

export const containerMachine = containerSetup.createMachine({
  id: 'container',
  context: {
    settings: {} as ContainerSettings,
    restarts: 0,
    strikes: 0,
    pulls: 0,
    looks: 0,
    imageRef: '',
    exitHeard: false,
    restartDelayMs: 0,
    isStopAsked: false,
    isUnwell: false,
    ...FRESH,
  },
  initial: 'idle',
  on: { 'image.changed': { actions: 'keepImageName' } },
  states: {
    idle: {
      on: {
        'container.start': 'pulling',
        'container.adopted': [
          { guard: 'hasEnded', target: 'deciding', actions: ['adopt', 'see'] },
          { guard: 'isRunning', target: 'up', actions: ['adopt', 'see'] },
          { target: 'starting', actions: ['adopt', 'see'] },
        ],
        'container.stop': { target: 'terminated', actions: 'keepStop' },
      },
    },
    // Nothing is made yet: an end that is asked for waits for no pull, which goes on for whoever else wants the image.
    pulling: {
      entry: { type: 'ensureImage', params: ({ context }) => ({ attempt: context.restarts }) },
      on: {
        'image.ready': { target: 'creating', actions: 'keepImage' },
        'image.failed': { target: 'pullBackOff', actions: 'keepPullFailure' },
        'container.refused': [
          { guard: 'isPermanent', target: 'refused', actions: 'keepRefusal' },
          { target: 'configBackOff', actions: 'keepRefusal' },
        ],
        'container.stop': { target: 'terminated', actions: 'keepStop' },
      },
    },
    pullBackOff: {
      after: {
        notice: {
          guard: 'isPullFailure',
          actions: [
            'showPullBackOff',
            {
              type: 'note',
              params: ({ context }) => ({
                type: 'Normal' as const,
                reason: 'BackOff',
                message: `Back-off pulling image "${context.settings.image}"`,
              }),
            },
            { type: 'note', params: { reason: 'Failed', message: 'Error: ImagePullBackOff' } },
          ],
        },
        pullRetry: 'pulling',
      },
      on: {
        'container.outdated': 'pulling',
        'container.stop': { target: 'terminated', actions: 'keepStop' },
      },
    },
    // Nothing will change unless the pod does.
    refused: {
      tags: 'settled',
      on: { 'container.stop': { target: 'terminated', actions: 'keepStop' } },
    },
    creating: {
      entry: {
        type: 'createContainer',
        params: ({ context }) => ({
          attempt: context.restarts,
          imageRef: context.imageRef,
          strikes: context.strikes,
        }),
      },
      on: {
        'container.created': [
          { guard: 'isStopAsked', target: 'terminated', actions: 'keepCreated' },
          { target: 'starting', actions: 'keepCreated' },
        ],
        'container.refused': [
          { guard: 'isStopAsked', target: 'terminated' },
          { guard: 'isPermanent', target: 'refused', actions: 'keepRefusal' },
          { target: 'configBackOff', actions: 'keepRefusal' },
        ],
        'container.stop': { actions: 'keepStop' },
      },
    },
    // What it was made of may be there sooner than it is tried again.
    configBackOff: {
      entry: 'awaitChange',
      after: { configRetry: 'pulling' },
      on: {
        'references.changed': 'pulling',
        'container.stop': { target: 'terminated', actions: 'keepStop' },
      },
    },
    starting: {
      entry: { type: 'startContainer', params: ({ context }) => ({ id: context.current!.id }) },
      on: {
        'container.started': [
          { guard: 'hasEnded', target: 'deciding', actions: ['runs', 'see'] },
          { guard: 'isStopAsked', target: 'stopping', actions: ['see', 'noteStopping'] },
          { guard: 'isExitHeard', target: 'inspecting', actions: 'see' },
          { target: 'up', actions: ['runs', 'see'] },
        ],
        'container.startFailed': { target: 'deciding', actions: ['see', 'showStartFailure'] },
        'container.exited': { actions: 'hearExit' },
        'container.stop': { actions: 'keepStop' },
        // Nobody knows whether it was started.
        'effect.failed': 'inspecting',
      },
    },
    // It runs; but it has not started before its hook is done.
    up: { always: [{ guard: 'mustPostStart', target: 'postStarting' }, { target: 'running' }] },
    postStarting: {
      entry: { type: 'runPostStart', params: ({ context }) => ({ id: context.current!.id }) },
      on: {
        'postStart.done': { target: 'running', actions: ['keepHooked', 'runs'] },
        'postStart.failed': [
          { guard: 'hasPreStop', target: 'preStopping', actions: ['keepHookFailure', 'noteHookFailure'] },
          { target: 'stopping', actions: ['keepHookFailure', 'noteHookFailure'] },
        ],
        'container.exited': 'inspecting',
        'container.stop': STOP,
      },
    },
    running: {
      tags: 'settled',
      entry: [
        'settle',
        'runs',
        {
          type: 'watch',
          params: ({ context: { current, isStarted, isReady, isAdopted } }) => ({
            id: current!.id,
            startedAt: current!.startedAt,
            started: isStarted,
            ready: isReady,
            isAdopted,
          }),
        },
      ],
      on: {
        'container.exited': 'inspecting',
        'container.stop': STOP,
        'container.outdated': [
          { guard: 'hasPreStop', target: 'preStopping', actions: 'outdate' },
          { target: 'stopping', actions: 'outdate' },
        ],
        'probe.turned': [
          { guard: 'isReadiness', target: 'running', reenter: true, actions: 'keepReady' },
          { guard: 'isStartup', target: 'running', reenter: true, actions: 'keepStarted' },
          ...ILL,
        ],
      },
    },
    // An exit was announced: how did it end? The runtime's own record may come a little after its announcement.
    inspecting: {
      entry: { type: 'inspect', params: ({ context }) => ({ id: context.current!.id }) },
      after: { lookAgain: { target: 'inspecting', reenter: true, actions: 'countLook' } },
      on: {
        'container.observed': [
          { guard: 'hasEnded', target: 'deciding', actions: 'see' },
          { guard: 'isCreated', target: 'starting' },
          { guard: 'hasStarted', target: 'up', actions: ['runs', 'see'] },
          { guard: 'isFalseAlarm', target: 'up', actions: 'runs' },
          { guard: 'isStillThere', target: 'stopping', actions: 'runs' },
        ],
        'container.stop': { target: 'stopping', actions: ['keepStop', 'noteStopping'] },
        'probe.turned': [
          { guard: 'isReadiness', actions: 'keepReady' },
          { guard: 'isStartup', actions: 'keepStarted' },
          ...ILL,
        ],
      },
    },
    deciding: {
      entry: 'unwatch',
      always: [
        { guard: 'isStopAsked', target: 'terminated' },
        { guard: 'mayRestartNow', target: 'pulling', actions: 'again' },
        { guard: 'wantsRestart', target: 'crashBackOff' },
        { target: 'terminated' },
      ],
    },
    crashBackOff: {
      entry: [
        'showCrashUnlessNew',
        {
          type: 'note',
          params: ({ context: { settings } }) => ({
            reason: 'BackOff',
            message: `Back-off restarting failed container ${settings.name} in pod ${settings.podLabel}`,
          }),
        },
      ],
      after: {
        notice: { guard: 'isNoticed', actions: 'showCrashBackOff' },
        crashRetry: { target: 'pulling', actions: 'again' },
      },
      on: {
        'container.outdated': { target: 'pulling', actions: 'again' },
        'container.stop': { target: 'terminated', actions: 'keepStop' },
      },
    },
    preStopping: {
      entry: [
        'unwatch',
        {
          type: 'runPreStop',
          params: ({ context }) => ({ id: context.current!.id, graceSeconds: context.graceSeconds ?? 0 }),
        },
      ],
      after: { graceOver: { target: 'stopping', actions: 'keepLeast' } },
      on: {
        'preStop.done': { target: 'stopping', actions: 'keepLeft' },
        'container.exited': 'inspecting',
        'container.stop': [
          { guard: 'isForced', target: 'stopping', actions: 'keepStop' },
          { guard: 'isSooner', target: 'preStopping', reenter: true, actions: 'keepStop' },
          { actions: 'keepStopAsked' },
        ],
      },
    },
    stopping: {
      entry: [
        'unwatch',
        {
          type: 'stopContainer',
          params: ({ context }) => ({ id: context.current!.id, graceSeconds: context.graceSeconds ?? 30 }),
        },
      ],
      after: { stopAgain: { target: 'stopping', reenter: true } },
      on: {
        'container.exited': 'inspecting',
        'container.stop': [
          { guard: 'isSooner', target: 'stopping', reenter: true, actions: 'keepStop' },
          { actions: 'keepStopAsked' },
        ],
      },
    },
    terminated: {
      type: 'final',
      entry: {
        type: 'tellPod',
        params: ({ context }) => ({
          ok: context.current?.state === 'exited' && context.current.exitCode === 0,
        }),
      },
    },
  },
});
