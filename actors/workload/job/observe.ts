// Summarises the pods of a Job for its machine.
//
// In the `job.seen` event, a pod with `leaving` is being deleted, and one with `held` still has the tracking finalizer.
import { isConditionTrue } from '../../../schemas/conditions.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { podKind } from '../../../schemas/pod/kind.ts';
import { JOB_TRACKING } from '../../../schemas/workload/well-known-keys.ts';
import type { ObserveScope } from '../../kernel/dispatch/observation.ts';
import { summarize } from '../../kernel/dispatch/view-index.ts';
import { stateOf } from '../../kernel/store/record.ts';
import type { ViewEntry } from '../../kernel/store/view-entry.ts';
import type { JobObserved, ObservedJobPod } from './events.ts';
import { type Failure, failureOf, matchFailurePolicy } from './failure-policy.ts';
import type { JobContext } from './plan.ts';

interface JobPodSummary extends ObservedJobPod {
  readonly failure?: Failure;
}

export const podSummary = summarize(summarizePod);

/** Omits the pods that the Job has counted and released. */
export function observePods({
  context: { object, pods },
  owned,
  view,
}: ObserveScope<JobContext>): JobObserved {
  const { metadata, spec } = object;
  const all = owned(podKind).map(podSummary);
  const { uid = '', generation = 1, namespace } = metadata;
  const policy = spec!.podFailurePolicy;
  const unreleased = all.filter(
    ({ name, state, held }) => held || state === 'running' || Object.hasOwn(pods, name),
  );
  const observed = unreleased.map(({ failure, ...pod }): ObservedJobPod => {
    return {
      ...pod,
      ...(policy && failure && matchFailurePolicy(policy, failure, `${namespace}/${pod.name}`)),
    };
  });
  return { type: 'job.seen', uid, generation, revision: view.revision, pods: observed };
}

function summarizePod({ record }: ViewEntry<Pod>): JobPodSummary {
  const pod = record.object;
  const { name, uid = '', finalizers = [], deletionTimestamp } = pod.metadata;
  const { phase, conditions = [], containerStatuses = [], initContainerStatuses = [] } = pod.status ?? {};
  // A force-deleted pod may never have reported a final phase.
  const isFailed = phase === 'Failed' || stateOf(record).value === 'gone';
  const state = phase === 'Succeeded' ? 'succeeded' : isFailed ? 'failed' : 'running';
  const restarts = [...initContainerStatuses, ...containerStatuses].map(
    ({ restartCount = 0 }) => restartCount,
  );
  return {
    name,
    uid,
    state,
    leaving: deletionTimestamp !== undefined,
    ready: isConditionTrue(conditions, 'Ready'),
    held: finalizers.includes(JOB_TRACKING),
    restarts: restarts.reduce((sum, count) => sum + count, 0),
    ...(state === 'failed' && { failure: failureOf(pod) }),
  };
}
