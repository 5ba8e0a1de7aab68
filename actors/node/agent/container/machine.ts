// The state machine of one container: pull, create, start, restart and terminate. It performs no I/O: states request
// effects on entry, and results arrive as events. Events carry the time, which keeps back-off exact and pure. The state
// is not stored; after an agent restart it is rebuilt from the runtime.
//
// The effects `watch` and `unwatch` start and stop the probes. A container that is being stopped keeps its readiness
// probe until it exits.

import type { ContainerSettings } from './run.ts';
import { containerSetup, NEW_RUN_FLAGS } from './setup-machine.ts';

/** Stops a running container, after its preStop hook if it has one and the grace period allows. */
const STOP = [
  { guard: 'mustPreStop', target: 'preStopping', actions: ['setStop', 'recordStopping'] },
  { target: 'stopping', actions: ['setStop', 'recordStopping'] },
] as const;

/** Stops a container whose liveness or startup probe failed. */
const PROBE_FAILED = [
  { guard: 'hasPreStop', target: 'preStopping', actions: ['setUnhealthy', 'recordProbeFailure'] },
  { target: 'stopping', actions: ['setUnhealthy', 'recordProbeFailure'] },
] as const;

export const containerMachine = containerSetup.createMachine({
  id: 'container',
  context: {
    settings: {} as ContainerSettings,
    restarts: 0,
    crashCount: 0,
    pulls: 0,
    inspections: 0,
    imageRef: '',
    exitEventReceived: false,
    restartDelayMs: 0,
    isStopRequested: false,
    isUnhealthy: false,
    ...NEW_RUN_FLAGS,
  },
  initial: 'idle',
  on: { 'image.changed': { actions: 'setImageName' } },
  states: {
    idle: {
      on: {
        'container.start': 'pulling',
        'container.adopted': [
          { guard: 'hasExited', target: 'deciding', actions: ['adopt', 'applyObservation'] },
          { guard: 'isRunning', target: 'up', actions: ['adopt', 'applyObservation'] },
          { target: 'starting', actions: ['adopt', 'applyObservation'] },
        ],
        'container.stop': { target: 'terminated', actions: 'setStop' },
      },
    },
    // No container exists yet, so a stop does not wait for the pull. The pull continues only for other containers that
    // need the image.
    pulling: {
      entry: { type: 'ensureImage', params: ({ context }) => ({ attempt: context.restarts }) },
      after: { slowPull: { actions: 'endReplacement' } },
      on: {
        'image.changed': { target: 'pulling', reenter: true, actions: 'setImageName' },
        'image.appeared': { target: 'pulling', reenter: true },
        'image.ready': { target: 'creating', actions: 'setImageRef' },
        'image.failed': { target: 'pullBackOff', actions: 'setPullFailure' },
        'container.refused': [
          { guard: 'isPermanent', target: 'refused', actions: 'setRefusal' },
          { target: 'configBackOff', actions: 'setRefusal' },
        ],
        'container.stop': { target: 'terminated', actions: 'setStop' },
      },
    },
    pullBackOff: {
      entry: 'awaitImage',
      after: {
        errorDisplay: {
          guard: 'isPullFailure',
          actions: [
            'showPullBackOff',
            {
              type: 'recordEvent',
              params: ({ context }) => ({
                type: 'Normal' as const,
                reason: 'BackOff',
                message: `Back-off pulling image "${context.settings.image}"`,
              }),
            },
            { type: 'recordEvent', params: { reason: 'Failed', message: 'Error: ImagePullBackOff' } },
          ],
        },
        pullRetry: 'pulling',
      },
      on: {
        'image.appeared': 'pulling',
        'container.outdated': 'pulling',
        'container.stop': { target: 'terminated', actions: 'setStop' },
      },
    },
    // A permanent failure. There is no retry.
    refused: {
      tags: 'settled',
      on: { 'container.stop': { target: 'terminated', actions: 'setStop' } },
    },
    creating: {
      entry: {
        type: 'createContainer',
        params: ({ context }) => ({
          attempt: context.restarts,
          imageRef: context.imageRef,
          crashCount: context.crashCount,
        }),
      },
      on: {
        'container.created': [
          { guard: 'isStopRequested', target: 'terminated', actions: 'setCreated' },
          { target: 'starting', actions: 'setCreated' },
        ],
        'container.refused': [
          { guard: 'isStopRequested', target: 'terminated' },
          { guard: 'isPermanent', target: 'refused', actions: 'setRefusal' },
          { target: 'configBackOff', actions: 'setRefusal' },
        ],
        'container.stop': { actions: 'setStop' },
      },
    },
    // Retries early if a referenced ConfigMap or Secret changes.
    configBackOff: {
      entry: 'awaitChange',
      after: { configRetry: 'pulling' },
      on: {
        'references.changed': 'pulling',
        'container.stop': { target: 'terminated', actions: 'setStop' },
      },
    },
    starting: {
      entry: {
        type: 'startContainer',
        params: ({ context }) => ({
          id: context.current!.id,
          attempt: context.restarts,
          isAdopted: context.isAdopted,
        }),
      },
      on: {
        'container.started': [
          { guard: 'hasExited', target: 'deciding', actions: ['clearWaiting', 'applyObservation'] },
          { guard: 'isStopRequested', target: 'stopping', actions: ['applyObservation', 'recordStopping'] },
          { guard: 'hasExitEvent', target: 'inspecting', actions: 'applyObservation' },
          { guard: 'mustPostStart', target: 'postStarting', actions: ['clearWaiting', 'applyObservation'] },
          { target: 'running', actions: 'applyObservation' },
        ],
        'container.startFailed': { target: 'deciding', actions: ['applyObservation', 'showStartFailure'] },
        'container.discarded': [
          { guard: 'isStopRequested', target: 'terminated', actions: 'discardRun' },
          { target: 'pulling', actions: 'discardRun' },
        ],
        'container.refused': [
          { guard: 'isStopRequested', target: 'terminated' },
          { target: 'configBackOff', actions: 'setRefusal' },
        ],
        'container.exited': { actions: 'setExitEvent' },
        'container.stop': { actions: 'setStop' },
        // The container may or may not have started.
        'effect.failed': 'inspecting',
      },
    },
    // The process is running, but the container only counts as started after its postStart hook.
    up: { always: [{ guard: 'mustPostStart', target: 'postStarting' }, { target: 'running' }] },
    postStarting: {
      entry: { type: 'runPostStart', params: ({ context }) => ({ id: context.current!.id }) },
      on: {
        'postStart.done': { target: 'running', actions: ['setPostStartDone', 'clearWaiting'] },
        'postStart.failed': [
          { guard: 'hasPreStop', target: 'preStopping', actions: ['setHookFailure', 'recordHookFailure'] },
          { target: 'stopping', actions: ['setHookFailure', 'recordHookFailure'] },
        ],
        'container.exited': 'inspecting',
        'container.stop': STOP,
      },
    },
    running: {
      tags: 'settled',
      entry: [
        'setRunning',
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
          { guard: 'hasPreStop', target: 'preStopping', actions: 'markOutdated' },
          { target: 'stopping', actions: 'markOutdated' },
        ],
        'probe.changed': [
          { guard: 'isReadiness', target: 'running', reenter: true, actions: 'setReady' },
          { guard: 'isStartup', target: 'running', reenter: true, actions: 'setStarted' },
          ...PROBE_FAILED,
        ],
      },
    },
    // Fetches the exit status after an exit event. The runtime's status can lag slightly behind its event.
    inspecting: {
      entry: { type: 'inspect', params: ({ context }) => ({ id: context.current!.id }) },
      after: { inspectRetry: { target: 'inspecting', reenter: true, actions: 'countInspection' } },
      on: {
        'container.observed': [
          { guard: 'hasExited', target: 'deciding', actions: 'applyObservation' },
          { guard: 'isCreated', target: 'starting' },
          { guard: 'hasStarted', target: 'up', actions: ['clearWaiting', 'applyObservation'] },
          { guard: 'isSpuriousExit', target: 'up', actions: 'clearWaiting' },
          { guard: 'isStillRunning', target: 'stopping', actions: 'clearWaiting' },
        ],
        // containerd emits an exit before the status shows it, and returns from a stop call after that.
        'container.exited': { guard: 'isStopRequested', target: 'inspecting', reenter: true },
        'container.stop': { target: 'stopping', actions: ['setStop', 'recordStopping'] },
        'probe.changed': [
          { guard: 'isReadiness', actions: 'setReady' },
          { guard: 'isStartup', actions: 'setStarted' },
          ...PROBE_FAILED,
        ],
      },
    },
    deciding: {
      entry: 'unwatch',
      always: [
        { guard: 'isStopRequested', target: 'terminated' },
        { guard: 'mayRestartNow', target: 'pulling', actions: 'prepareRestart' },
        { guard: 'wantsRestart', target: 'crashBackOff' },
        { target: 'terminated' },
      ],
    },
    crashBackOff: {
      entry: [
        'showCrashUnlessStartFailure',
        {
          type: 'recordEvent',
          params: ({ context: { settings } }) => ({
            reason: 'BackOff',
            message: `Back-off restarting failed container ${settings.name} in pod ${settings.podLabel}`,
          }),
        },
      ],
      after: {
        errorDisplay: { guard: 'isStartFailure', actions: 'showCrashBackOff' },
        crashRetry: { target: 'pulling', actions: 'prepareRestart' },
      },
      on: {
        'container.outdated': { target: 'pulling', actions: 'prepareRestart' },
        'container.stop': { target: 'terminated', actions: 'setStop' },
      },
    },
    preStopping: {
      entry: [
        'watchReadinessOnly',
        {
          type: 'runPreStop',
          params: ({ context }) => ({ id: context.current!.id, graceSeconds: context.graceSeconds ?? 0 }),
        },
      ],
      after: { graceOver: { target: 'stopping', actions: 'setMinGrace' } },
      on: {
        'preStop.done': { target: 'stopping', actions: 'setRemainingGrace' },
        'probe.changed': { guard: 'isReadiness', actions: 'setReady' },
        'container.exited': 'inspecting',
        'container.stop': [
          { guard: 'isForced', target: 'stopping', actions: 'setStop' },
          { guard: 'hasEarlierDeadline', target: 'preStopping', reenter: true, actions: 'setStop' },
          { actions: 'setStopRequested' },
        ],
      },
    },
    stopping: {
      entry: [
        'watchReadinessOnly',
        {
          type: 'stopContainer',
          params: ({ context }) => ({ id: context.current!.id, graceSeconds: context.graceSeconds ?? 30 }),
        },
      ],
      after: { stopRetry: { target: 'stopping', reenter: true } },
      on: {
        'probe.changed': { guard: 'isReadiness', actions: 'setReady' },
        'container.exited': 'inspecting',
        'container.stop': [
          { guard: 'hasEarlierDeadline', target: 'stopping', reenter: true, actions: 'setStop' },
          { actions: 'setStopRequested' },
        ],
      },
    },
    terminated: {
      type: 'final',
      entry: {
        type: 'reportTermination',
        params: ({ context }) => ({
          ok: context.current?.state === 'exited' && context.current.exitCode === 0,
        }),
      },
    },
  },
});
