// A Job whose `managedBy` names another controller gets no pods, and its status is what that controller writes. As in
// Kubernetes, only `ttlSecondsAfterFinished` still applies to it. Pure.
import { managerOf } from '../../../migrations/records/workloads.ts';
import type { Job } from '../../../schemas/workload/job.ts';
import type { JobContext } from './plan.ts';

const BUILT_IN = 'kubernetes.io/job-controller';

export function isManagedElsewhere({ object, startedAt }: JobContext): boolean {
  return (managerOf(object.spec!.managedBy, startedAt) ?? BUILT_IN) !== BUILT_IN;
}

/** When a Job is due for deletion by the status that its controller wrote, in epoch milliseconds. */
export function expiryOf({ spec, status }: Job): number | undefined {
  const end = status?.conditions?.find(
    (one) => ['Complete', 'Failed'].includes(one.type) && one.status === 'True',
  );
  const ttlSeconds = spec!.ttlSecondsAfterFinished;
  if (!end?.lastTransitionTime || ttlSeconds === undefined) return undefined;
  return Date.parse(end.lastTransitionTime) + ttlSeconds * 1_000;
}
