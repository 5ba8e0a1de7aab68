// Computes a Job's outcome and conditions with Kubernetes' reasons. SuccessCriteriaMet or FailureTarget comes first,
// and Complete or Failed follows when all pods have terminated. Pure.
import {
  countBelow,
  countCommon,
  type IndexRanges,
  parseIndexes,
} from '../../../schemas/workload/index-ranges.ts';
import type { JobSpec, SuccessRule } from '../../../schemas/workload/job-spec.ts';
import type { EventDetails } from '../../machines/index.ts';
import type { JobCounts, JobOutcome } from './count.ts';

export interface Condition {
  readonly type: 'Complete' | 'Failed' | 'Suspended' | JobOutcome['type'];
  readonly status: 'True' | 'False';
  readonly reason: string;
  readonly message: string;
  /** Time of the last transition, in epoch milliseconds. */
  readonly changedAt: number;
}

export const DEADLINE_EXCEEDED: JobOutcome = {
  type: 'FailureTarget',
  reason: 'DeadlineExceeded',
  message: 'Job was active longer than specified deadline',
};
const BACKOFF_LIMIT_EXCEEDED: JobOutcome = {
  type: 'FailureTarget',
  reason: 'BackoffLimitExceeded',
  message: 'Job has reached the specified backoff limit',
};
const TOO_MANY_FAILED_INDEXES: JobOutcome = {
  type: 'FailureTarget',
  reason: 'MaxFailedIndexesExceeded',
  message: 'Job has exceeded the specified maximal number of failed indexes',
};
const FAILED_INDEXES: JobOutcome = {
  type: 'FailureTarget',
  reason: 'FailedIndexes',
  message: 'Job has failed indexes',
};
const SUCCEEDED: JobOutcome = {
  type: 'SuccessCriteriaMet',
  reason: 'CompletionsReached',
  message: 'Reached expected number of succeeded pods',
};

/** `restarts` counts container restarts in active pods. With `restartPolicy: OnFailure`, they count as failures. */
export function jobOutcomeOf(
  { backoffLimit = 6, completions = 1, template, maxFailedIndexes, successPolicy }: JobSpec,
  { succeeded, failed, completed, indexRetries }: JobCounts,
  { active, restarts }: { readonly active: number; readonly restarts: number },
): JobOutcome | undefined {
  const hasTooManyRestarts =
    template.spec.restartPolicy === 'OnFailure' && restarts >= Math.max(backoffLimit, 1);
  if (failed > backoffLimit || hasTooManyRestarts) return BACKOFF_LIMIT_EXCEEDED;
  const failedIndexes = countBelow(indexRetries?.failed ?? [], completions);
  if (failedIndexes > (maxFailedIndexes ?? completions)) return TOO_MANY_FAILED_INDEXES;
  if (failedIndexes > 0 && failedIndexes + succeeded >= completions) return FAILED_INDEXES;
  const rule =
    successPolicy?.rules.findIndex((one) => succeeded > 0 && isMet(one, completed, completions)) ?? -1;
  if (rule >= 0)
    return { type: 'SuccessCriteriaMet', reason: 'SuccessPolicy', message: `Matched rules at index ${rule}` };
  return active === 0 && succeeded >= completions ? SUCCEEDED : undefined;
}

function isMet(
  { succeededCount, succeededIndexes }: SuccessRule,
  completed: IndexRanges,
  completions: number,
): boolean {
  const required =
    succeededIndexes === undefined
      ? [[0, completions - 1] as const]
      : parseIndexes(succeededIndexes, completions);
  if (typeof required === 'string' || required.length === 0) return false;
  return countCommon(required, completed) >= (succeededCount ?? countBelow(required, completions));
}

interface JobProgress {
  readonly outcome: JobOutcome | undefined;
  readonly isFinished: boolean;
  readonly suspend: boolean | undefined;
  readonly at: number;
}

export function jobConditions(
  before: readonly Condition[],
  { outcome, isFinished, suspend, at }: JobProgress,
): readonly Condition[] {
  const all = new Map(before.map((condition) => [condition.type, condition]));
  const setCondition = (
    type: Condition['type'],
    status: Condition['status'],
    reason: string,
    message: string,
  ) => {
    if (all.get(type)?.status !== status) all.set(type, { type, status, reason, message, changedAt: at });
  };
  if (outcome) {
    const { type, reason, message } = outcome;
    setCondition(type, 'True', reason, message);
    if (isFinished) setCondition(type === 'FailureTarget' ? 'Failed' : 'Complete', 'True', reason, message);
  } else if (suspend) setCondition('Suspended', 'True', 'JobSuspended', 'Job suspended');
  else if (all.has('Suspended')) setCondition('Suspended', 'False', 'JobResumed', 'Job resumed');
  return all.size === before.length && [...all.values()].every((one) => before.includes(one))
    ? before
    : [...all.values()];
}

/** Returns the Complete or Failed condition, if the Job has finished. */
export function finishedCondition(conditions: readonly Condition[]): Condition | undefined {
  return conditions.find(({ type }) => type === 'Complete' || type === 'Failed');
}

/** Returns the Events for conditions that have changed. */
export function conditionEvents(before: readonly Condition[], after: readonly Condition[]): EventDetails[] {
  return after
    .filter((condition) => !before.includes(condition))
    .flatMap(({ type, status, reason, message }): EventDetails[] => {
      if (type === 'Complete') return [{ type: 'Normal', reason: 'Completed', message: 'Job completed' }];
      if (type === 'Failed') return [{ type: 'Warning', reason, message }];
      if (type !== 'Suspended') return [];
      return [{ type: 'Normal', reason: status === 'True' ? 'Suspended' : 'Resumed', message }];
    });
}
