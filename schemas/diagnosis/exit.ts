// Which exit of a container is still a problem, and the run whose log explains it. Pure.
import type { Pod } from '../pod/kind.ts';
import { ageOf, type Cause, conditionOf } from './cause.ts';

/** A container in a crash loop has the last four while it runs again. */
const AFTER_EXIT = [
  'ContainerExited',
  'OOMKilled',
  'Restarted',
  'LivenessProbeFailed',
  'StartupProbeFailed',
  'ReadinessProbeFailed',
  'Starting',
  'ContainersNotReady',
  'ContainersNotInitialized',
];

export type ContainerStatus = NonNullable<NonNullable<Pod['status']>['containerStatuses']>[number];

type Exit = NonNullable<NonNullable<ContainerStatus['state']>['terminated']>;

export interface ContainerExit {
  readonly container: string;
  readonly exitCode: number;
  /** The container runs again, so the log is that of its previous run. */
  readonly previous: boolean;
}

/** The exit of a run is reported within this time of the start of the next. */
const REPORT_MS = 5_000;

/** The container's last exit, unless its pod has been ready since. */
export function currentExit(pod: Pod, { state, lastState }: ContainerStatus) {
  const unreadySince = conditionOf(pod, 'ContainersReady', 'False')?.lastTransitionTime;
  const hasRecovered =
    Date.parse(unreadySince ?? '') > Date.parse(state?.running?.startedAt ?? '') + REPORT_MS;
  return state?.terminated ?? (hasRecovered ? undefined : lastState?.terminated);
}

/** A run of this length also resets the back-off. */
export const STABLE_MS = 600_000;
const MIN_PROOF_MS = 60_000;

export const runMs = ({ startedAt = '', finishedAt = '' }: Exit) =>
  Date.parse(finishedAt) - Date.parse(startedAt) || 0;

/** How long the next run must last to show that the cause of this exit is gone. */
export function proofMs(exit: Exit): number {
  return exit.reason === 'OOMKilled'
    ? STABLE_MS
    : Math.min(Math.max(2 * runMs(exit), MIN_PROOF_MS), STABLE_MS);
}

/** An exit that a restart has not mended yet. A container in a crash loop runs, and can be ready, between its exits. */
export function lastingExit(
  pod: Pod,
  { name, state, lastState, restartCount }: ContainerStatus,
  nowMs: number | undefined,
): { readonly exit: Exit; readonly isLoop: boolean } | undefined {
  const exit = state?.terminated ?? lastState?.terminated;
  if (!exit || state?.waiting) return undefined;
  const isLoop = restartCount >= 2 && runMs(exit) < STABLE_MS;
  if (state?.terminated) {
    const { restartPolicy = 'Always', containers } = pod.spec!;
    const restarts = restartPolicy === 'Always' && containers.some((one) => one.name === name);
    return isLoop && restarts && !pod.metadata.deletionTimestamp ? { exit, isLoop } : undefined;
  }
  // A new sandbox shows that the node has restarted, and not the program.
  const sandboxAt = conditionOf(pod, 'PodReadyToStartContainers')?.lastTransitionTime;
  const isOfNode =
    /Unknown/.test(exit.reason ?? '') || Date.parse(sandboxAt ?? '') > Date.parse(exit.finishedAt ?? '');
  const ranMs = ageOf(state?.running?.startedAt, { nowMs });
  if (isLoop || exit.reason === 'OOMKilled')
    return !isOfNode && ranMs < proofMs(exit) ? { exit, isLoop } : undefined;
  return exit.exitCode !== 0 && !isOfNode && ranMs < MIN_PROOF_MS ? { exit, isLoop } : undefined;
}

/** `cause` is that of `pod`. */
export function exitBehind({ reason, path = '' }: Cause, pod: Pod): ContainerExit | undefined {
  const { phase, initContainerStatuses = [], containerStatuses = [] } = pod.status ?? {};
  if (phase !== 'Failed' && !AFTER_EXIT.includes(reason)) return undefined;
  const [, field, index] = /^spec\.(initContainers|containers)\[(\d+)\]/.exec(path) ?? [];
  const named = field && pod.spec?.[field as 'containers' | 'initContainers']?.[Number(index)]?.name;
  for (const status of [...initContainerStatuses, ...containerStatuses]) {
    const { name, ready, state } = status;
    const exit = currentExit(pod, status);
    if (!exit || (ready && !named) || state?.terminated?.exitCode === 0 || (named && name !== named))
      continue;
    return { container: name, exitCode: exit.exitCode, previous: !!state?.running };
  }
  return undefined;
}
