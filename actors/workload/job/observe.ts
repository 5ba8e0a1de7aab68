// Summarises the pods of a Job for its machine.

import { idOfKey, keyOf } from '../../../messaging/identity.ts';
import { finalPhaseOf } from '../../../migrations/records/workloads.ts';
import { isConditionTrue } from '../../../schemas/conditions.ts';
import { controllerOf } from '../../../schemas/owner.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { podKind } from '../../../schemas/pod/kind.ts';
import { JOB_INDEX, JOB_TRACKING } from '../../../schemas/workload/well-known-keys.ts';
import { type DependentsOutdated, type ObserveScope, summarize, ViewIndex } from '../../resources/index.ts';
import type { ViewEntry } from '../../runtime/index.ts';
import { type Adoptable, Adoption } from '../adoption.ts';
import { podId } from '../pods.ts';
import type { JobObserved, ObservedJobPod } from './events.ts';
import { type Failure, failureOf, matchFailurePolicy } from './failure-policy.ts';
import { isManagedElsewhere } from './managed-by.ts';
import type { JobContext } from './plan.ts';

interface JobPodSummary extends Adoptable {
  readonly observed: ObservedJobPod;
  readonly failure?: Failure;
}

export const podSummary = summarize(summarizePod);
export const adoption = new Adoption(podKind, podSummary, JOB_TRACKING);

export function observePods(scope: ObserveScope<JobContext>): JobObserved | DependentsOutdated | undefined {
  if (isManagedElsewhere(scope.context)) return undefined;
  const owned = unreleasedPods(scope);
  return (
    adoption.observe(scope, owned, () => !scope.context.outcome) ?? countPods(scope, owned.map(podSummary))
  );
}

const jobOf = summarize(({ record }) => {
  const controller = controllerOf(record.object);
  return controller?.kind === 'Job' ? controller.uid : undefined;
});

const unreleasedByJob = new ViewIndex(podKind.plural, (entry) => {
  const uid = jobOf(entry);
  if (uid === undefined) return [];
  const { state, hasFinalizer } = podSummary(entry).observed;
  return hasFinalizer || state === 'running' ? [uid] : [];
});

/** Does not read the pods that the Job has counted and released, which stay until it is deleted. */
function unreleasedPods(scope: ObserveScope<JobContext>): ViewEntry[] {
  const { object, pods } = scope.context;
  const { uid = '' } = object.metadata;
  const indexed = Array.from(unreleasedByJob.get(scope.view, uid).keys(), (key) => idOfKey(key).name);
  const references = () => [...new Set([...indexed, ...Object.keys(pods)])];
  return scope.watched({ kind: podKind, references }).filter((entry) => jobOf(entry) === uid);
}

function countPods(scope: ObserveScope<JobContext>, unreleased: readonly JobPodSummary[]): JobObserved {
  const {
    context: {
      object: { metadata, spec },
      pods,
    },
    view,
  } = scope;
  const { uid = '', generation = 1, namespace } = metadata;
  const policy = spec!.podFailurePolicy;
  const observed = unreleased.map(
    ({ failure, observed: pod }): ObservedJobPod => ({
      ...pod,
      ...(policy && failure && matchFailurePolicy(policy, failure, `${namespace}/${pod.name}`)),
    }),
  );
  const names = new Set(observed.map(({ name }) => name));
  const released = Object.keys(pods).filter(
    (name) => !names.has(name) && view.get(keyOf(podId(scope, name))),
  );
  return { type: 'job.seen', uid, generation, revision: view.revision, pods: observed, released };
}

function summarizePod({ record }: ViewEntry<Pod>): JobPodSummary {
  const pod = record.object;
  const { name, uid = '', labels = {}, annotations = {}, finalizers = [], deletionTimestamp } = pod.metadata;
  const { conditions = [], containerStatuses = [], initContainerStatuses = [] } = pod.status ?? {};
  const phase = finalPhaseOf(pod.status?.phase, record.actor);
  const state = phase === 'Succeeded' ? 'succeeded' : phase === 'Failed' ? 'failed' : 'running';
  const restarts = [...initContainerStatuses, ...containerStatuses].map(
    ({ restartCount = 0 }) => restartCount,
  );
  const index = annotations[JOB_INDEX] ?? '';
  const observed: ObservedJobPod = {
    name,
    uid,
    state,
    isTerminating: deletionTimestamp !== undefined,
    ready: isConditionTrue(conditions, 'Ready'),
    hasFinalizer: finalizers.includes(JOB_TRACKING),
    restarts: restarts.reduce((sum, count) => sum + count, 0),
    ...(/^\d{1,10}$/.test(index) && { index: Number(index) }),
  };
  const isInactive = observed.isTerminating || state !== 'running';
  return { labels, isInactive, observed, ...(state === 'failed' && { failure: failureOf(pod) }) };
}
