// Computes a Deployment's conditions with Kubernetes' reasons: whether enough pods are available, and whether its
// rollout is progressing. Pure.
import { findCondition } from '../../../schemas/conditions.ts';
import { TRIAL_CONDITION } from '../../../schemas/trial-annotation.ts';
import type { DeploymentSpec } from '../../../schemas/workload/deployment.ts';
import { rolloutBounds } from './sizes.ts';
import { isHeldBack, type Trial } from './trial/trial.ts';

export interface Condition {
  readonly type: 'Available' | 'Progressing' | 'ReplicaFailure' | typeof TRIAL_CONDITION;
  readonly status: 'True' | 'False' | 'Unknown';
  readonly reason: string;
  readonly message: string;
  /** `lastTransitionTime` and `lastUpdateTime`, in epoch milliseconds. */
  readonly changedAt: number;
  readonly updatedAt: number;
}

/** Pod counts, summed over all ReplicaSets. */
export interface ReplicaTotals {
  readonly replicas: number;
  /** Pods with the current template. */
  readonly updated: number;
  readonly ready: number;
  readonly available: number;
  readonly terminating: number;
  /** The desired replicas of all ReplicaSets. */
  readonly specReplicas: number;
}

export const ZERO_TOTALS: ReplicaTotals = {
  replicas: 0,
  updated: 0,
  ready: 0,
  available: 0,
  terminating: 0,
  specReplicas: 0,
};

export interface ConditionInputs {
  readonly spec: DeploymentSpec;
  /** Name of the ReplicaSet with the current template. Undefined until it exists. */
  readonly set: string | undefined;
  /** True when that ReplicaSet has just been created. */
  readonly isCreated: boolean;
  readonly previousTotals: ReplicaTotals;
  readonly totals: ReplicaTotals;
  /** Why a ReplicaSet cannot create its pods. */
  readonly failure: string | undefined;
  /** Why the ReplicaSet for the current template cannot be created. */
  readonly refusal?: string;
  readonly trial?: Trial;
  readonly at: number;
}

export const CREATE_ERROR = 'ReplicaSetCreateError';
const AVAILABLE = 'NewReplicaSetAvailable';
export const PROGRESS_DEADLINE_EXCEEDED = 'ProgressDeadlineExceeded';
const PAUSED = 'DeploymentPaused';
/** The value of `progressDeadlineSeconds` that disables the deadline. */
const NO_DEADLINE_SECONDS = 2 ** 31 - 1;

export function deploymentConditions(before: readonly Condition[], rollout: ConditionInputs): Condition[] {
  const previous = (type: Condition['type']) => before.find((condition) => condition.type === type);
  const { failure, trial, at } = rollout;
  const lastTrial = previous(TRIAL_CONDITION);
  const failed = failure !== undefined && {
    type: 'ReplicaFailure' as const,
    status: 'True' as const,
    reason: 'FailedCreate',
    message: failure,
  };
  const all = [
    availableCondition(previous('Available'), rollout),
    isHeldBack(trial) || (lastTrial && lastTrial.status !== 'True')
      ? trialProgress(previous('Progressing'), rollout)
      : progressingCondition(previous('Progressing'), rollout),
    failed && mergeCondition(previous('ReplicaFailure'), failed, at),
    trial && mergeCondition(lastTrial, trialCondition(trial, rollout), at),
  ];
  return all.filter((condition) => condition !== undefined && condition !== false);
}

/** Returns the progress deadline, or undefined if the rollout is complete, paused, on trial or has failed. */
export function progressDeadlineAt(
  conditions: readonly Condition[],
  spec: DeploymentSpec,
): number | undefined {
  const condition = findCondition(conditions, 'Progressing');
  if (
    !condition ||
    spec.paused ||
    findCondition(conditions, TRIAL_CONDITION, 'Unknown') ||
    [AVAILABLE, PROGRESS_DEADLINE_EXCEEDED, PAUSED, CREATE_ERROR].includes(condition.reason)
  )
    return undefined;
  return condition.updatedAt + (spec.progressDeadlineSeconds ?? 600) * 1_000;
}

function availableCondition(
  previous: Condition | undefined,
  { spec, totals, at }: ConditionInputs,
): Condition {
  const { replicas, unavailable } = rolloutBounds(spec);
  const isEnough = totals.available >= replicas - unavailable;
  const next = {
    type: 'Available' as const,
    status: isEnough ? ('True' as const) : ('False' as const),
    reason: isEnough ? 'MinimumReplicasAvailable' : 'MinimumReplicasUnavailable',
    message: `Deployment ${isEnough ? 'has' : 'does not have'} minimum availability.`,
  };
  return mergeCondition(previous, next, at);
}

function trialCondition(
  { verdict, run, judgesWork }: Trial,
  { totals, failure }: ConditionInputs,
): Omit<Condition, 'changedAt' | 'updatedAt'> {
  const type = TRIAL_CONDITION;
  if (verdict)
    return {
      type,
      status: verdict.isPassed ? 'True' : 'False',
      reason: verdict.reason,
      message: verdict.message,
    };
  if (!run)
    return {
      type,
      status: 'Unknown',
      reason: PAUSED,
      message: 'the trial starts when the Deployment is resumed',
    };
  const hasOldPods = totals.replicas > totals.updated;
  const judged = hasOldPods
    ? 'is compared with the old pods'
    : 'is on trial, without old pods to compare it with';
  const obstacle = run.waiting ?? (totals.updated === 0 ? failure : undefined);
  const message = obstacle
    ? `the pod of the new release is not ready: ${obstacle}`
    : `one pod of the new release ${judgesWork ? judged : 'must start and stay ready'}`;
  return { type, status: 'Unknown', reason: 'TrialRunning', message };
}

/** The condition Progressing during a trial, after a rejection, and in the step that ends either. */
function trialProgress(previous: Condition | undefined, rollout: ConditionInputs): Condition | undefined {
  const { trial, spec, refusal, at } = rollout;
  const progressing = (status: Condition['status'], reason: string, message: string, isUpdate = false) =>
    mergeCondition(previous, { type: 'Progressing', status, reason, message }, at, isUpdate);
  // The deadline starts again, and the rejection of another template no longer counts.
  if (!isHeldBack(trial))
    return progressingCondition(
      progressing('True', 'ReplicaSetUpdated', 'Deployment is progressing.', true),
      rollout,
    );
  // kubectl, Helm and Argo CD take only this reason for a failed rollout.
  if (trial.verdict)
    return progressing(
      'False',
      PROGRESS_DEADLINE_EXCEEDED,
      `The release was rejected: ${trial.verdict.message}`,
    );
  if (spec.paused) return progressing('Unknown', PAUSED, 'Deployment is paused');
  if (refusal !== undefined) return progressing('False', CREATE_ERROR, refusal);
  return progressing('True', 'ReplicaSetUpdated', 'The release is on trial.');
}

function progressingCondition(
  previous: Condition | undefined,
  rollout: ConditionInputs,
): Condition | undefined {
  const { spec, set, isCreated, previousTotals, totals, refusal, at } = rollout;
  const { replicas = 1, progressDeadlineSeconds = 600, paused } = spec;
  if (progressDeadlineSeconds === NO_DEADLINE_SECONDS) return undefined;
  const progressing = (status: Condition['status'], reason: string, message: string, isUpdate = false) =>
    mergeCondition(previous, { type: 'Progressing', status, reason, message }, at, isUpdate);
  if (paused)
    return previous?.reason === PROGRESS_DEADLINE_EXCEEDED
      ? previous
      : progressing('Unknown', PAUSED, 'Deployment is paused');
  if (previous?.reason === PAUSED)
    return progressing('Unknown', 'DeploymentResumed', 'Deployment is resumed');
  if (refusal !== undefined) return progressing('False', CREATE_ERROR, refusal);
  if (set === undefined) {
    const isOverdue = previous && at >= (progressDeadlineAt([previous], spec) ?? Number.POSITIVE_INFINITY);
    return isOverdue
      ? progressing('False', PROGRESS_DEADLINE_EXCEEDED, 'Deployment has timed out progressing.')
      : previous;
  }
  if (isCreated) return progressing('True', 'NewReplicaSetCreated', `Created new replica set "${set}"`, true);
  const isDone = previous?.reason === AVAILABLE && totals.replicas === totals.updated;
  if (isDone) return previous;
  if (totals.updated === replicas && totals.replicas === replicas && totals.available === replicas) {
    return progressing('True', AVAILABLE, `ReplicaSet "${set}" has successfully progressed.`);
  }
  const hasProgressed =
    totals.updated > previousTotals.updated ||
    totals.replicas - totals.updated < previousTotals.replicas - previousTotals.updated ||
    totals.ready > previousTotals.ready ||
    totals.available > previousTotals.available;
  // After a completed rollout or a create error, progress starts again.
  if (!previous || hasProgressed || [AVAILABLE, CREATE_ERROR].includes(previous.reason)) {
    return progressing('True', 'ReplicaSetUpdated', `ReplicaSet "${set}" is progressing.`, true);
  }
  if (
    previous.reason === PROGRESS_DEADLINE_EXCEEDED ||
    at < previous.updatedAt + progressDeadlineSeconds * 1_000
  )
    return previous;
  return progressing('False', PROGRESS_DEADLINE_EXCEEDED, `ReplicaSet "${set}" has timed out progressing.`);
}

/**
 * Merges a condition with its previous value. An unchanged status and reason keep their times, unless `isUpdate` is
 * set.
 */
function mergeCondition(
  previous: Condition | undefined,
  next: Omit<Condition, 'changedAt' | 'updatedAt'>,
  at: number,
  isUpdate = false,
): Condition {
  if (previous?.status !== next.status) return { ...next, changedAt: at, updatedAt: at };
  if (previous.reason === next.reason && !isUpdate) return { ...previous, message: next.message };
  return { ...next, changedAt: previous.changedAt, updatedAt: at };
}
