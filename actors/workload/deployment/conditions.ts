// Computes a Deployment's conditions with Kubernetes' reasons: whether enough pods are available, and whether its
// rollout is progressing. Pure.
import { findCondition } from '../../../schemas/conditions.ts';
import type { DeploymentSpec } from '../../../schemas/workload/deployment.ts';
import { boundsOf } from './sizes.ts';

export interface Condition {
  readonly type: 'Available' | 'Progressing' | 'ReplicaFailure';
  readonly status: 'True' | 'False' | 'Unknown';
  readonly reason: string;
  readonly message: string;
  /** `lastTransitionTime` and `lastUpdateTime`, in epoch milliseconds. */
  readonly changedAt: number;
  readonly updatedAt: number;
}

/** Pod counts, summed over all ReplicaSets. */
export interface Sums {
  readonly replicas: number;
  /** Pods with the current template. */
  readonly updated: number;
  readonly ready: number;
  readonly available: number;
  readonly terminating: number;
  /** The desired replicas of all ReplicaSets. */
  readonly wanted: number;
}

export const NO_SUMS: Sums = { replicas: 0, updated: 0, ready: 0, available: 0, terminating: 0, wanted: 0 };

export interface Course {
  readonly spec: DeploymentSpec;
  /** Name of the ReplicaSet with the current template. Undefined until it exists. */
  readonly set: string | undefined;
  /** True when that ReplicaSet has just been created. */
  readonly isMade: boolean;
  readonly was: Sums;
  readonly is: Sums;
  /** Why a ReplicaSet cannot create its pods. */
  readonly failure: string | undefined;
  /** Why the ReplicaSet for the current template cannot be created. */
  readonly refusal?: string;
  readonly at: number;
}

export const CREATE_ERROR = 'ReplicaSetCreateError';
const AVAILABLE = 'NewReplicaSetAvailable';
export const OVERDUE = 'ProgressDeadlineExceeded';
const PAUSED = 'DeploymentPaused';
/** The value of `progressDeadlineSeconds` that disables the deadline. */
const NEVER_SECONDS = 2 ** 31 - 1;

export function conditionsAfter(before: readonly Condition[], course: Course): Condition[] {
  const former = (type: Condition['type']) => before.find((condition) => condition.type === type);
  const { failure, at } = course;
  const failed = failure !== undefined && {
    type: 'ReplicaFailure' as const,
    status: 'True' as const,
    reason: 'FailedCreate',
    message: failure,
  };
  const all = [
    availability(former('Available'), course),
    progress(former('Progressing'), course),
    failed && said(former('ReplicaFailure'), failed, at),
  ];
  return all.filter((condition) => condition !== undefined && condition !== false);
}

/** Returns the progress deadline, or undefined if the rollout is complete, paused or already reported as failed. */
export function overdueAt(conditions: readonly Condition[], spec: DeploymentSpec): number | undefined {
  const condition = findCondition(conditions, 'Progressing');
  if (!condition || spec.paused || [AVAILABLE, OVERDUE, PAUSED, CREATE_ERROR].includes(condition.reason))
    return undefined;
  return condition.updatedAt + (spec.progressDeadlineSeconds ?? 600) * 1_000;
}

function availability(former: Condition | undefined, { spec, is, at }: Course): Condition {
  const { replicas, unavailable } = boundsOf(spec);
  const isEnough = is.available >= replicas - unavailable;
  const news = {
    type: 'Available' as const,
    status: isEnough ? ('True' as const) : ('False' as const),
    reason: isEnough ? 'MinimumReplicasAvailable' : 'MinimumReplicasUnavailable',
    message: `Deployment ${isEnough ? 'has' : 'does not have'} minimum availability.`,
  };
  return said(former, news, at);
}

function progress(former: Condition | undefined, course: Course): Condition | undefined {
  const { spec, set, isMade, was, is, refusal, at } = course;
  const { replicas = 1, progressDeadlineSeconds = 600, paused } = spec;
  if (progressDeadlineSeconds === NEVER_SECONDS) return undefined;
  const say = (status: Condition['status'], reason: string, message: string, isNews = false) =>
    said(former, { type: 'Progressing', status, reason, message }, at, isNews);
  if (paused) return former?.reason === OVERDUE ? former : say('Unknown', PAUSED, 'Deployment is paused');
  if (former?.reason === PAUSED) return say('Unknown', 'DeploymentResumed', 'Deployment is resumed');
  if (refusal !== undefined) return say('False', CREATE_ERROR, refusal);
  if (set === undefined) {
    const isOverdue = former && at >= (overdueAt([former], spec) ?? Number.POSITIVE_INFINITY);
    return isOverdue ? say('False', OVERDUE, 'Deployment has timed out progressing.') : former;
  }
  if (isMade) return say('True', 'NewReplicaSetCreated', `Created new replica set "${set}"`, true);
  const isDone = former?.reason === AVAILABLE && is.replicas === is.updated;
  if (isDone) return former;
  if (is.updated === replicas && is.replicas === replicas && is.available === replicas) {
    return say('True', AVAILABLE, `ReplicaSet "${set}" has successfully progressed.`);
  }
  const isMoving =
    is.updated > was.updated ||
    is.replicas - is.updated < was.replicas - was.updated ||
    is.ready > was.ready ||
    is.available > was.available;
  // After a completed rollout or a create error, progress starts again.
  if (!former || isMoving || [AVAILABLE, CREATE_ERROR].includes(former.reason)) {
    return say('True', 'ReplicaSetUpdated', `ReplicaSet "${set}" is progressing.`, true);
  }
  if (former.reason === OVERDUE || at < former.updatedAt + progressDeadlineSeconds * 1_000) return former;
  return say('False', OVERDUE, `ReplicaSet "${set}" has timed out progressing.`);
}

/**
 * Merges a condition with its previous value. An unchanged status and reason keep their times, unless `isUpdate` is
 * set.
 */
function said(
  former: Condition | undefined,
  news: Omit<Condition, 'changedAt' | 'updatedAt'>,
  at: number,
  isNews = false,
): Condition {
  if (former?.status !== news.status) return { ...news, changedAt: at, updatedAt: at };
  if (former.reason === news.reason && !isNews) return { ...former, message: news.message };
  return { ...news, changedAt: former.changedAt, updatedAt: at };
}
