// What a container's machine knows of its runs, and the pure rules about them: when one is started anew, and how long
// that has to wait. Times come in with events, so that back-off is exact.

import { backOff } from '../../../../schemas/back-off.ts';
import { eventOf } from '../../../kernel/registry/machine-types.ts';
import type { ProbeName } from '../probes/machine.ts';
import { leftOf } from '../time-left.ts';

export const PULL_BACK_OFF_MS = 10_000;
export const CRASH_BACK_OFF_MS = 10_000;
export const MOST_BACK_OFF_MS = 300_000;
/** What a container is given at least after its hook or others have used up the grace. */
export const LEAST_GRACE_SECONDS = 2;
/** A container that ran for so long is forgiven its earlier crashes. */
export const FORGIVEN_AFTER_MS = 600_000;
/** How long Kubernetes waits before it tries again what the runtime or the configuration refused. */
export const CONFIG_RETRY_MS = 10_000;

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
}

export interface Waiting {
  readonly reason: string;
  readonly message?: string;
}

/** Says for some exit codes that the container is started anew, whatever its policy. */
export interface RestartRule {
  readonly operator: 'In' | 'NotIn';
  readonly values: readonly number[];
}

export interface ContainerSettings {
  readonly restartPolicy: 'Always' | 'OnFailure' | 'Never';
  readonly restartRules: readonly RestartRule[];
  /** An init container is started anew only when it failed. A sidecar does not count as one. */
  readonly init: boolean;
  /** The pod's: what a container gets that is ended to be started anew. */
  readonly graceSeconds: number;
  readonly hasPostStart: boolean;
  readonly hasPreStop: boolean;
  readonly hasStartupProbe: boolean;
  readonly hasReadinessProbe: boolean;
  readonly backOffBaseMs: number;
  readonly backOffMostMs: number;
  readonly noticeMs: number;
  /** `nginx_default(uid)`-like texts for messages. */
  readonly podLabel: string;
  readonly name: string;
  readonly image: string;
}

export interface ContainerContext {
  readonly settings: ContainerSettings;
  /** Runs before this one: Kubernetes' restart count, and the attempt in the runtime. */
  readonly restarts: number;
  /** Restarts since it last ran long enough. */
  readonly strikes: number;
  /** Failed pulls in a row. */
  readonly pulls: number;
  readonly looks: number;
  readonly imageRef: string;
  readonly current?: Observation;
  /** The run before the current one. */
  readonly last?: Observation;
  readonly waiting?: Waiting;
  /** Its postStart hook is done, its startup probe has succeeded, its readiness probe says yes. */
  readonly isHooked: boolean;
  readonly isStarted: boolean;
  readonly isReady: boolean;
  readonly isAdopted: boolean;
  /** Epoch milliseconds by which it has to have ended, and the seconds that are left when its end begins. */
  readonly endBy?: number;
  readonly graceSeconds?: number;
  /** The end was asked for, for good. */
  readonly isStopAsked: boolean;
  /** It is ended because it is not well, and started anew unless it never restarts. */
  readonly isUnwell: boolean;
  /** It is stopped for a new image, and restarts whatever its policy. */
  readonly isOutdated?: boolean;
  readonly exitHeard: boolean;
  readonly restartDelayMs: number;
}

/** What is remembered of a run's health, so that an agent that comes back need not ask first. */
export interface Health {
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
      strikes: number;
      health?: Health;
      at: number;
    }
  | { type: 'image.changed'; image: string }
  | { type: 'container.outdated'; at: number }
  | { type: 'image.ready'; imageRef: string }
  | { type: 'image.failed'; reason: string; message: string }
  | { type: 'container.created'; observation: Observation }
  | { type: 'container.refused'; reason: string; message: string; permanent: boolean }
  | { type: 'references.changed' }
  | { type: 'container.started'; observation: Observation; at: number }
  | { type: 'container.startFailed'; observation: Observation; message: string; at: number }
  | { type: 'container.exited' }
  | { type: 'container.observed'; observation: Observation; at: number }
  | { type: 'container.stop'; by: number; at: number }
  | { type: 'postStart.done' }
  | { type: 'postStart.failed'; message: string; at: number }
  | { type: 'preStop.done'; at: number }
  | { type: 'probe.turned'; probe: ProbeName; ok: boolean; graceSeconds: number; at: number }
  | { type: 'effect.failed'; message: string };

type Of<Type extends ContainerEvent['type']> = Extract<ContainerEvent, { type: Type }>;
const SEEN = [
  'container.observed',
  'container.started',
  'container.startFailed',
  'container.adopted',
] as const;
export type Seen = Of<(typeof SEEN)[number]>;

/** Narrows to the events that carry an observation. */
export const seenIn = (event: ContainerEvent): Seen => eventOf(event, ...SEEN);

/** Kubernetes' text of a duration: `10s`, `1m20s`, `5m0s`. */
export function durationText(ms: number): string {
  const seconds = Math.round(ms / 1_000);
  const minutes = Math.floor(seconds / 60);
  return minutes === 0 ? `${seconds}s` : `${minutes}m${seconds % 60}s`;
}

export function crashDelayMs({ strikes, settings }: ContainerContext): number {
  return strikes === 0 ? 0 : backOff(strikes - 1, settings.backOffBaseMs, settings.backOffMostMs);
}

/** Seconds from now to then; never more than were there before, should the clock be set back. */
export function secondsLeft(by: number, at: number, most = Number.POSITIVE_INFINITY): number {
  return Math.min(most, Math.max(0, Math.ceil((by - at) / 1_000)));
}

export function wantsRestart({ settings, current, isUnwell, isOutdated }: ContainerContext): boolean {
  const exitCode = current?.exitCode ?? 0;
  const ruled = settings.restartRules.some(
    ({ operator, values }) => values.includes(exitCode) === (operator === 'In'),
  );
  if (ruled || isOutdated) return true;
  if (settings.restartPolicy === 'Never') return false;
  if (isUnwell) return true;
  if (settings.restartPolicy === 'Always' && !settings.init) return true;
  return current?.exitCode !== 0;
}

export function crashWaiting(context: ContainerContext): Waiting {
  const { name, podLabel } = context.settings;
  const delay = durationText(crashDelayMs(context));
  const message = `back-off ${delay} restarting failed container=${name} pod=${podLabel}`;
  return { reason: 'CrashLoopBackOff', message };
}

/** Takes in what the runtime shows; an end also sets how long the next start has to wait. */
export function taken(context: ContainerContext, { observation, at }: Seen): Partial<ContainerContext> {
  if (observation.state !== 'exited') return { current: observation };
  const { startedAt, finishedAt } = observation;
  const ranMs = startedAt > 0 ? finishedAt - startedAt : 0;
  const strikes = ranMs >= FORGIVEN_AFTER_MS ? 0 : context.strikes;
  const waitMs = crashDelayMs({ ...context, strikes });
  const restartDelayMs = leftOf(waitMs, finishedAt || at, at);
  return { current: observation, strikes, restartDelayMs };
}
