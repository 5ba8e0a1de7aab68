// The state machine of one container: pull, create, start, restart and terminate. It performs no I/O: states request
// effects on entry, and results arrive as events. Events carry the time, which keeps back-off exact and pure. The state
// is not stored; after an agent restart it is rebuilt from the runtime.

import type { ContainerSettings } from './run.ts';
import { containerSetup, FRESH } from './setup-machine.ts';

/** Stops a running container, after its preStop hook if it has one and the grace period allows. */
const STOP = [
  { guard: 'mustPreStop', target: 'preStopping', actions: ['keepStop', 'noteStopping'] },
  { target: 'stopping', actions: ['keepStop', 'noteStopping'] },
] as const;

/** Stops a container whose liveness or startup probe failed. */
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
    // No container exists yet, so a stop does not wait for the pull. The pull continues for other containers that need
    // the image.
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
    // A permanent failure. There is no retry.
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
    // Retries early if a referenced ConfigMap or Secret changes.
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
        // The container may or may not have started.
        'effect.failed': 'inspecting',
      },
    },
    // The process is running, but the container only counts as started after its postStart hook.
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
    // Fetches the exit status after an exit event. The runtime's status can lag slightly behind its event.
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
