// Which failed runs of a CronJob, a Job or a ReplicaSet are not mended yet. Pure.
import type { KubeObject } from '../object.ts';
import type { Pod } from '../pod/kind.ts';
import { ageOf, type ClusterObjects, childrenOf, conditionOf } from './cause.ts';
import { proofMs, runMs, STABLE_MS } from './exit.ts';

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

const exitsOf = (pod: Pod | undefined) =>
  (pod?.status?.containerStatuses ?? []).flatMap(({ state }) => state?.terminated ?? []);

/** A Job's newest failed pod, until a pod created after its failure has succeeded or run for long enough. */
export function lastingFailedPod(newestFirst: readonly Pod[], objects: ClusterObjects): Pod | undefined {
  const failed = newestFirst.find(({ status }) => status?.phase === 'Failed');
  const exit = exitsOf(failed).find(({ exitCode }) => exitCode);
  if (!exit || objects.nowMs === undefined) return undefined;
  const isProof = (pod: Pod) =>
    pod !== failed &&
    !(createdAt(pod) < Date.parse(exit.finishedAt ?? '')) &&
    (pod.status?.phase === 'Succeeded' || ageOf(pod.status?.startTime, objects) >= proofMs(exit));
  return newestFirst.some(isProof) ? undefined : failed;
}

/** An evicted pod is replaced while its containers stop. */
const STOP_MS = 5_000;

/** An evicted pod that had replaced another one. Its ReplicaSet has all its pods between the evictions. */
export function lastingEvictedPod(newestFirst: readonly Pod[], objects: ClusterObjects): Pod | undefined {
  const [last, ...earlier] = newestFirst.filter(({ status }) => status?.reason === 'Evicted');
  const [exit] = exitsOf(last);
  if (!last || !exit || runMs(exit) >= STABLE_MS) return undefined;
  const isRepeated = earlier.some((pod) => {
    const { startedAt = '', finishedAt = '' } = exitsOf(pod)[0] ?? {};
    const gapMs = createdAt(last) - Date.parse(finishedAt);
    return createdAt(last) > Date.parse(startedAt) && gapMs > -STOP_MS && gapMs < STABLE_MS;
  });
  return isRepeated && ageOf(exit.finishedAt, objects) < proofMs(exit) ? last : undefined;
}
