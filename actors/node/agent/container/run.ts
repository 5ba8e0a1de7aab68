// The context and events of the container machine, and the pure rules for restarts and back-off. Events carry the time
// (`at`), which keeps back-off exact. `errorDisplayMs` is how long an error stays in the status before
// the back-off reason replaces it.

import { backOff } from '../../../../schemas/back-off.ts';
import { goDuration } from '../../../../schemas/time.ts';
import { eventOf } from '../../../resources/index.ts';
import type { ProbeName } from '../probes/machine.ts';
import { timeLeftMs } from '../time-left.ts';

export const PULL_BACK_OFF_MS = 10_000;
export const CRASH_BACK_OFF_MS = 10_000;
export const MAX_BACK_OFF_MS = 300_000;
/** The minimum grace period that a container gets after its hook or other containers have used up the pod's. */
export const MIN_GRACE_SECONDS = 2;
/** The crash back-off is reset once a container has run this long. */
export const BACK_OFF_RESET_MS = 600_000;
/** Delay before retrying after a runtime or configuration error, as in Kubernetes. */
export const CONFIG_RETRY_MS = 10_000;
/** A container whose new image takes longer than this to pull is reported as not ready. */
export const SLOW_PULL_MS = 10_000;

/** One run of a container, as last seen in the runtime. Times are epoch milliseconds, 0 when unknown. */
export interface Observation {
  readonly id: string;
  readonly state: 'created' | 'running' | 'exited';
  readonly attempt: number;
  readonly image: string;
  readonly imageRef: string;
  readonly startedAt: number;
  readonly finishedAt: number;
  readonly exitCode: number;
  readonly reason: string;
  readonly message: string;
  readonly logPath: string;
  /** The failure lab has killed it. That is not a crash, so it restarts at once. */
  readonly isKillInjected?: boolean;
}

export type StartedRun = Pick<Observation, 'id' | 'attempt'>;

export interface Waiting {
  readonly reason: string;
  readonly message?: string;
}

/** Restarts the container on certain exit codes, regardless of its restart policy. */
export interface RestartRule {
  readonly operator: 'In' | 'NotIn';
  readonly values: readonly number[];
}

export interface ContainerSettings {
  readonly restartPolicy: 'Always' | 'OnFailure' | 'Never';
  readonly restartRules: readonly RestartRule[];
  /** An init container restarts only if it failed. False for sidecars. */
  readonly init: boolean;
  /** The pod's grace period, used when a container is stopped for a restart. */
  readonly graceSeconds: number;
  readonly hasPostStart: boolean;
  readonly hasPreStop: boolean;
  readonly hasStartupProbe: boolean;
  readonly hasReadinessProbe: boolean;
  readonly backOffBaseMs: number;
  readonly backOffMaxMs: number;
  readonly errorDisplayMs: number;
  /** Identifies the pod in messages, such as `nginx_default(uid)`. */
  readonly podLabel: string;
  readonly name: string;
  readonly image: string;
}

export interface ContainerContext {
  readonly settings: ContainerSettings;
  /** The number of earlier runs: `restartCount` in Kubernetes, and the attempt in the runtime. */
  readonly restarts: number;
  /** Restarts since the back-off was last reset. */
  readonly crashCount: number;
  /** Consecutive failed pulls. */
  readonly pulls: number;
  readonly inspections: number;
  readonly imageRef: string;
  readonly current?: Observation;
  /** The run before the current one. */
  readonly last?: Observation;
  readonly waiting?: Waiting;
  /** Whether the postStart hook has finished, the startup probe has succeeded, and the readiness probe passes. */
  readonly isPostStartDone: boolean;
  readonly isStarted: boolean;
  readonly isReady: boolean;
  readonly isAdopted: boolean;
  /** The termination deadline in epoch milliseconds, and the seconds of grace left when termination begins. */
  readonly graceEndsAt?: number;
  readonly graceSeconds?: number;
  /** A stop was requested, so the container is not restarted. */
  readonly isStopRequested: boolean;
  /** The container is being stopped after a failed probe. It restarts unless its policy is `Never`. */
  readonly isUnhealthy: boolean;
  /** The container is being stopped for a new image or size. It restarts regardless of its policy. */
  readonly isOutdated?: boolean;
  /** The next run replaces one that was stopped for a new image, and its pull has not been slow. */
  readonly isReplacement?: boolean;
  readonly exitEventReceived: boolean;
  readonly restartDelayMs: number;
}

/** The stored probe results of a run, so that a restarted agent can report them without probing first. */
export interface ProbeResults {
  readonly id: string;
  readonly started: boolean;
  readonly ready: boolean;
}

export type ContainerEvent =
  | { type: 'container.start' }
  | {
      type: 'container.adopted';
      observation: Observation;
      last?: Observation;
      crashCount: number;
      health?: ProbeResults;
      at: number;
    }
  | { type: 'image.changed'; image: string }
  | { type: 'container.outdated'; at: number }
  | { type: 'image.ready'; imageRef: string }
  | { type: 'image.appeared' }
  | { type: 'image.failed'; reason: string; message: string }
  | { type: 'container.created'; observation: Observation }
  | { type: 'container.refused'; reason: string; message: string; permanent: boolean }
  | { type: 'references.changed' }
  | { type: 'container.started'; observation: Observation; at: number }
  | { type: 'container.startFailed'; observation: Observation; message: string; at: number }
  /** The container was removed after an interrupted start, and never ran. */
  | { type: 'container.discarded' }
  | { type: 'container.exited' }
  | { type: 'container.observed'; observation: Observation; at: number }
  | { type: 'container.stop'; deadline: number; at: number }
  | { type: 'postStart.done' }
  | { type: 'postStart.failed'; message: string; at: number }
  | { type: 'preStop.done'; at: number }
  | { type: 'probe.changed'; probe: ProbeName; ok: boolean; graceSeconds: number; at: number }
  | { type: 'effect.failed'; message: string };

type ContainerEventOf<Type extends ContainerEvent['type']> = Extract<ContainerEvent, { type: Type }>;
const OBSERVATION_EVENT_TYPES = [
  'container.observed',
  'container.started',
  'container.startFailed',
  'container.adopted',
] as const;
export type ObservationEvent = ContainerEventOf<(typeof OBSERVATION_EVENT_TYPES)[number]>;

/** Narrows to the events that carry an observation. */
export const asObservationEvent = (event: ContainerEvent): ObservationEvent =>
  eventOf(event, ...OBSERVATION_EVENT_TYPES);

export function crashDelayMs({ crashCount, settings }: ContainerContext): number {
  return crashCount === 0 ? 0 : backOff(crashCount - 1, settings.backOffBaseMs, settings.backOffMaxMs);
}

/** Seconds from `at` until `deadline`, capped at `maxSeconds` in case the clock is set back. */
export function secondsLeft(deadline: number, at: number, maxSeconds = Number.POSITIVE_INFINITY): number {
  return Math.min(maxSeconds, Math.max(0, Math.ceil((deadline - at) / 1_000)));
}

export function wantsRestart({ settings, current, isUnhealthy, isOutdated }: ContainerContext): boolean {
  const exitCode = current?.exitCode ?? 0;
  const matchesRule = settings.restartRules.some(
    ({ operator, values }) => values.includes(exitCode) === (operator === 'In'),
  );
  if (matchesRule || isOutdated) return true;
  if (settings.restartPolicy === 'Never') return false;
  if (isUnhealthy) return true;
  if (settings.restartPolicy === 'Always' && !settings.init) return true;
  return current?.exitCode !== 0;
}

export function crashWaiting(context: ContainerContext): Waiting {
  const { name, podLabel } = context.settings;
  const delay = goDuration(Math.round(crashDelayMs(context) / 1_000) * 1_000);
  const message = `back-off ${delay} restarting failed container=${name} pod=${podLabel}`;
  return { reason: 'CrashLoopBackOff', message };
}

/** Applies an observation to the context. For an exit, also computes the restart delay. */
export function withObservation(
  context: ContainerContext,
  { observation, at }: ObservationEvent,
): Partial<ContainerContext> {
  if (observation.state !== 'exited') return { current: observation };
  const { startedAt, finishedAt } = observation;
  const ranMs = startedAt > 0 ? finishedAt - startedAt : 0;
  const crashCount = ranMs >= BACK_OFF_RESET_MS ? 0 : context.crashCount;
  const waitMs = observation.isKillInjected ? 0 : crashDelayMs({ ...context, crashCount });
  const restartDelayMs = timeLeftMs(waitMs, finishedAt || at, at);
  return { current: observation, crashCount, restartDelayMs };
}
