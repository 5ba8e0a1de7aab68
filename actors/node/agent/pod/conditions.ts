// Computes a pod's conditions with kubelet's rules and messages. Readiness gates are evaluated by the Pod actor, not
// here. Pure: transition times come from the previous status or from `now`.
import { findCondition } from '../../../../schemas/conditions.ts';
import type { ContainerStatus, PodCondition, PodStatus } from '../../../../schemas/pod/pod-status.ts';
import { SUBSCRIBED } from '../../../../schemas/pod/subscribed-gate.ts';
import { timestamp } from '../../../../schemas/time.ts';

export type Phase = NonNullable<PodStatus['phase']>;

/** The container statuses of a pod, with sidecars separated from the other init containers. */
export interface PodContainerStatuses {
  readonly init: readonly ContainerStatus[];
  readonly sidecars: readonly ContainerStatus[];
  readonly main: readonly ContainerStatus[];
}

export interface ConditionValue {
  readonly status: 'True' | 'False';
  readonly reason?: string;
  readonly message?: string;
}

const YES: ConditionValue = { status: 'True' };
const NO: ConditionValue = { status: 'False' };

export const lastTermination = ({ state, lastState }: ContainerStatus) =>
  state?.terminated ?? lastState?.terminated;

export const hasRun = (status: ContainerStatus) =>
  status.state?.running !== undefined || lastTermination(status)?.startedAt !== undefined;

export function podConditionsOf(
  { before, now, subscribed }: { before: PodStatus | undefined; now: number; subscribed?: ConditionValue },
  phase: Phase,
  statuses: PodContainerStatuses,
  hasSandbox: boolean,
): PodCondition[] {
  const condition = (type: string, value: ConditionValue): PodCondition => {
    const known = findCondition(before?.conditions, type);
    const since = known?.status === value.status ? known.lastTransitionTime : undefined;
    return { type, ...value, lastTransitionTime: since ?? timestamp(now) };
  };
  const ready = readyCondition(phase, statuses);
  return [
    condition('PodReadyToStartContainers', hasSandbox ? YES : NO),
    condition('Initialized', initializedCondition(phase, statuses)),
    condition('Ready', ready),
    condition('ContainersReady', ready),
    ...(subscribed ? [condition(SUBSCRIBED, subscribed)] : []),
  ];
}

function initializedCondition(phase: Phase, { init, sidecars, main }: PodContainerStatuses): ConditionValue {
  if (phase === 'Succeeded') return { status: 'True', reason: 'PodCompleted' };
  // The pod stays initialized when a sidecar restarts.
  if (main.some(hasRun)) return YES;
  const incomplete = [
    ...init.filter((status) => lastTermination(status)?.exitCode !== 0),
    ...sidecars.filter(({ started }) => !started),
  ];
  if (incomplete.length === 0) return YES;
  const message = `containers with incomplete status: [${incomplete.map(({ name }) => name).join(' ')}]`;
  return { status: 'False', reason: 'ContainersNotInitialized', message };
}

function readyCondition(phase: Phase, { sidecars, main }: PodContainerStatuses): ConditionValue {
  if (phase === 'Succeeded') return { status: 'False', reason: 'PodCompleted' };
  if (phase === 'Failed') return { status: 'False', reason: 'PodFailed' };
  const unready = [...sidecars, ...main].filter(({ ready }) => !ready).map(({ name }) => name);
  if (unready.length === 0) return YES;
  const message = `containers with unready status: [${unready.join(' ')}]`;
  return { status: 'False', reason: 'ContainersNotReady', message };
}

/** The DisruptionTarget condition of a pod that its node has terminated. */
export function disruptionCondition(
  view: { before: PodStatus | undefined; now: number },
  message: string,
): PodCondition {
  return trueCondition(view, { type: 'DisruptionTarget', reason: 'TerminationByKubelet', message });
}

/** A condition that is present only while it is true. */
export function trueCondition(
  { before, now }: { before: PodStatus | undefined; now: number },
  { type, ...details }: Pick<PodCondition, 'type' | 'reason' | 'message'>,
): PodCondition {
  const since = findCondition(before?.conditions, type)?.lastTransitionTime;
  return { type, status: 'True', ...details, lastTransitionTime: since ?? timestamp(now) };
}
