// Computes a pod's conditions with kubelet's rules and messages. Readiness gates are evaluated by the Pod actor, not
// here. Pure: transition times come from the previous status or from `now`.
import { findCondition } from '../../../../schemas/conditions.ts';
import type { ContainerStatus, PodCondition, PodStatus } from '../../../../schemas/pod/pod-status.ts';
import { timestamp } from '../../../../schemas/time.ts';

export type Phase = NonNullable<PodStatus['phase']>;

/** The container statuses of a pod, with sidecars separated from the other init containers. */
export interface Statuses {
  readonly init: readonly ContainerStatus[];
  readonly sidecars: readonly ContainerStatus[];
  readonly main: readonly ContainerStatus[];
}

interface Verdict {
  readonly status: 'True' | 'False';
  readonly reason?: string;
  readonly message?: string;
}

const YES: Verdict = { status: 'True' };
const NO: Verdict = { status: 'False' };

export const endOf = ({ state, lastState }: ContainerStatus) => state?.terminated ?? lastState?.terminated;

export const hasRun = (status: ContainerStatus) =>
  status.state?.running !== undefined || endOf(status)?.startedAt !== undefined;

export function conditionsOf(
  { before, now }: { before: PodStatus | undefined; now: number },
  phase: Phase,
  statuses: Statuses,
  hasSandbox: boolean,
): PodCondition[] {
  const condition = (type: string, verdict: Verdict): PodCondition => {
    const known = findCondition(before?.conditions, type);
    const since = known?.status === verdict.status ? known.lastTransitionTime : undefined;
    return { type, ...verdict, lastTransitionTime: since ?? timestamp(now) };
  };
  const ready = readiness(phase, statuses);
  return [
    condition('PodReadyToStartContainers', hasSandbox ? YES : NO),
    condition('Initialized', initialisation(phase, statuses)),
    condition('Ready', ready),
    condition('ContainersReady', ready),
  ];
}

function initialisation(phase: Phase, { init, sidecars, main }: Statuses): Verdict {
  if (phase === 'Succeeded') return { status: 'True', reason: 'PodCompleted' };
  // The pod stays initialized when a sidecar restarts.
  if (main.some(hasRun)) return YES;
  const open = [
    ...init.filter((status) => endOf(status)?.exitCode !== 0),
    ...sidecars.filter(({ started }) => !started),
  ];
  if (open.length === 0) return YES;
  const message = `containers with incomplete status: [${open.map(({ name }) => name).join(' ')}]`;
  return { status: 'False', reason: 'ContainersNotInitialized', message };
}

function readiness(phase: Phase, { sidecars, main }: Statuses): Verdict {
  if (phase === 'Succeeded') return { status: 'False', reason: 'PodCompleted' };
  if (phase === 'Failed') return { status: 'False', reason: 'PodFailed' };
  const unready = [...sidecars, ...main].filter(({ ready }) => !ready).map(({ name }) => name);
  if (unready.length === 0) return YES;
  const message = `containers with unready status: [${unready.join(' ')}]`;
  return { status: 'False', reason: 'ContainersNotReady', message };
}

/** The DisruptionTarget condition of a pod that was evicted under node pressure. */
export function disruption(
  { before, now }: { before: PodStatus | undefined; now: number },
  message: string,
): PodCondition {
  const type = 'DisruptionTarget';
  const since = findCondition(before?.conditions, type)?.lastTransitionTime;
  const lastTransitionTime = since ?? timestamp(now);
  return { type, status: 'True', reason: 'TerminationByKubelet', message, lastTransitionTime };
}
