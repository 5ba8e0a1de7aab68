// Which failed runs of a Job or a CronJob are not mended yet. Pure.
import type { KubeObject } from '../object.ts';
import type { Pod } from '../pod/kind.ts';
import { ageOf, type ClusterObjects, childrenOf, conditionOf } from './cause.ts';
import { proofMs } from './exit.ts';

const createdAt = ({ metadata }: KubeObject) => Date.parse(metadata.creationTimestamp ?? '');

/** The status also has the success of a Job that the history limit has deleted. */
export function hasRunWellSince(cronJob: KubeObject, failed: KubeObject, objects: ClusterObjects): boolean {
  const failedAt = Date.parse(conditionOf(failed, 'Failed')?.lastTransitionTime ?? '');
  if (Date.parse(String(cronJob.status?.lastSuccessfulTime)) > failedAt) return true;
  return childrenOf(cronJob, ['Job'], objects).some(
    (job) => conditionOf(job, 'Complete') && createdAt(job) > createdAt(failed),
  );
}

/** The newest failed Job, unless a later one has succeeded. */
export function lastingFailedJob(cronJob: KubeObject, objects: ClusterObjects): KubeObject | undefined {
  const failed = childrenOf(cronJob, ['Job'], objects).find((job) => conditionOf(job, 'Failed'));
  return failed && !hasRunWellSince(cronJob, failed, objects) ? failed : undefined;
}

/** The newest failed one of a Job's pods, until a later pod has succeeded or has run for long enough. */
export function lastingFailedPod(newestFirst: readonly Pod[], objects: ClusterObjects): Pod | undefined {
  const index = newestFirst.findIndex(({ status }) => status?.phase === 'Failed');
  const failed = newestFirst[index];
  const exit = failed?.status?.containerStatuses?.find(({ state }) => state?.terminated?.exitCode)?.state;
  const later = newestFirst.slice(0, index);
  const isUnproven = ({ status }: Pod) =>
    status?.phase !== 'Succeeded' && ageOf(status?.startTime, objects) < proofMs(exit!.terminated!);
  return exit && later.length > 0 && later.every(isUnproven) ? failed : undefined;
}
