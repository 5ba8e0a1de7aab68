// Computes a Job's outcome and conditions with Kubernetes' reasons. SuccessCriteriaMet or FailureTarget comes first,
// and Complete or Failed follows when all pods have terminated. Pure.
import type { JobSpec } from '../../../schemas/workload/job-spec.ts';
import type { Occurrence } from '../../kernel/registry/definition.ts';
import type { Counts } from './count.ts';

export interface Condition {
  readonly type: 'Complete' | 'Failed' | 'Suspended' | Target['type'];
  readonly status: 'True' | 'False';
  readonly reason: string;
  readonly message: string;
  /** Time of the last transition, in epoch milliseconds. */
  readonly changedAt: number;
}

export interface Target {
  readonly type: 'SuccessCriteriaMet' | 'FailureTarget';
  readonly reason: string;
  readonly message: string;
}

export const OVERDUE: Target = {
  type: 'FailureTarget',
  reason: 'DeadlineExceeded',
  message: 'Job was active longer than specified deadline',
};
const FAILED_TOO_OFTEN: Target = {
  type: 'FailureTarget',
  reason: 'BackoffLimitExceeded',
  message: 'Job has reached the specified backoff limit',
};
const SUCCEEDED: Target = {
  type: 'SuccessCriteriaMet',
  reason: 'CompletionsReached',
  message: 'Reached expected number of succeeded pods',
};

/** `restarts` counts container restarts in active pods. With `restartPolicy: OnFailure`, they count as failures. */
export function targetOf(
  { backoffLimit = 6, completions, template }: JobSpec,
  { succeeded, failed }: Counts,
  { active, restarts }: { readonly active: number; readonly restarts: number },
): Target | undefined {
  const isRestarted = template.spec.restartPolicy === 'OnFailure' && restarts >= Math.max(backoffLimit, 1);
  if (failed > backoffLimit || isRestarted) return FAILED_TOO_OFTEN;
  return active === 0 && succeeded >= (completions ?? 1) ? SUCCEEDED : undefined;
}

interface Course {
  readonly target: Target | undefined;
  readonly isFinished: boolean;
  readonly suspend: boolean | undefined;
  readonly at: number;
}

export function conditionsAfter(
  before: readonly Condition[],
  { target, isFinished, suspend, at }: Course,
): readonly Condition[] {
  const all = new Map(before.map((condition) => [condition.type, condition]));
  const say = (type: Condition['type'], status: Condition['status'], reason: string, message: string) => {
    if (all.get(type)?.status !== status) all.set(type, { type, status, reason, message, changedAt: at });
  };
  if (target) {
    const { type, reason, message } = target;
    say(type, 'True', reason, message);
    if (isFinished) say(type === 'FailureTarget' ? 'Failed' : 'Complete', 'True', reason, message);
  } else if (suspend) say('Suspended', 'True', 'JobSuspended', 'Job suspended');
  else if (all.has('Suspended')) say('Suspended', 'False', 'JobResumed', 'Job resumed');
  return all.size === before.length && [...all.values()].every((one) => before.includes(one))
    ? before
    : [...all.values()];
}

/** Returns the Complete or Failed condition, if the Job has finished. */
export function endOf(conditions: readonly Condition[]): Condition | undefined {
  return conditions.find(({ type }) => type === 'Complete' || type === 'Failed');
}

/** Returns the Events for conditions that have changed. */
export function newsOf(before: readonly Condition[], after: readonly Condition[]): Occurrence[] {
  return after
    .filter((condition) => !before.includes(condition))
    .flatMap(({ type, status, reason, message }): Occurrence[] => {
      if (type === 'Complete') return [{ type: 'Normal', reason: 'Completed', message: 'Job completed' }];
      if (type === 'Failed') return [{ type: 'Warning', reason, message }];
      if (type !== 'Suspended') return [];
      return [{ type: 'Normal', reason: status === 'True' ? 'Suspended' : 'Resumed', message }];
    });
}
