// The well-known labels, annotations and finalizers of workloads and the objects that they create.
import { type KubeObject, LAST_APPLIED, type ObjectMeta } from '../object.ts';

/** On a ReplicaSet and its pods: the hash of their template. */
export const HASH_LABEL = 'pod-template-hash';
/** On the pods of a DaemonSet or StatefulSet: the hash of their revision. */
export const REVISION_LABEL = 'controller-revision-hash';
/** The revision number of a Deployment's template. A ReplicaSet that is rolled back to gets the newest number. */
export const REVISION = 'deployment.kubernetes.io/revision';
/** The earlier revision numbers of a ReplicaSet. */
export const REVISION_HISTORY = 'deployment.kubernetes.io/revision-history';
/** On a ReplicaSet: the Deployment's desired and maximum replicas when the ReplicaSet was last scaled. */
export const DESIRED_REPLICAS_ANNOTATION = 'deployment.kubernetes.io/desired-replicas';
export const MAX_REPLICAS_ANNOTATION = 'deployment.kubernetes.io/max-replicas';

/** On the pods of a Job: its name and uid, under Kubernetes' current and legacy label keys. */
export const JOB_NAME = 'batch.kubernetes.io/job-name';
export const JOB_UID = 'batch.kubernetes.io/controller-uid';
export const LEGACY_JOB_NAME = 'job-name';
export const LEGACY_JOB_UID = 'controller-uid';
/** The label and annotation with the completion index of an indexed Job's pod. */
export const JOB_INDEX = 'batch.kubernetes.io/job-completion-index';
/** On a pod of a Job with backoffLimitPerIndex: how often its index has failed before. */
export const JOB_INDEX_FAILURES = 'batch.kubernetes.io/job-index-failure-count';
/** The finalizer of a pod that its Job has not counted yet. */
export const JOB_TRACKING = 'batch.kubernetes.io/job-tracking';
/** On a Job that a user created manually from a CronJob. */
export const INSTANTIATE = 'cronjob.kubernetes.io/instantiate';
/** On a Job of a CronJob: its scheduled time. */
export const SCHEDULED = 'batch.kubernetes.io/cronjob-scheduled-timestamp';

/** The pod's finalizers without the tracking finalizer, as a value for a merge patch. */
export function withoutTracking({ finalizers = [] }: Pick<ObjectMeta, 'finalizers'>): string[] | null {
  const others = finalizers.filter((one) => one !== JOB_TRACKING);
  return others.length > 0 ? others : null;
}

/** On an OrderedReady StatefulSet, `"true"`: as in Kubernetes, no pod is updated while any pod is unavailable. */
export const UPDATE_WHEN_READY = 'troupe.dev/update-when-ready';

/** On a Deployment, DaemonSet or StatefulSet, `"true"`: it rolls when a ConfigMap or Secret of its pods changes. */
export const RESTART_ON_CHANGE = 'troupe.dev/restart-on-change';
/** On the pod template of such a workload: a digest of those objects. */
export const CONFIGURATION_DIGEST = 'troupe.dev/configuration-digest';

/** On a pod template: the time of the last `rollout restart`. */
export const RESTARTED = 'kubectl.kubernetes.io/restartedAt';

const SYSTEM_ANNOTATIONS: ReadonlySet<string> = new Set([
  LAST_APPLIED,
  REVISION,
  REVISION_HISTORY,
  DESIRED_REPLICAS_ANNOTATION,
  MAX_REPLICAS_ANNOTATION,
]);

/** The user's annotations on a workload, which are copied to its newest revision. */
export function userAnnotationsOf({ metadata }: KubeObject): Record<string, string> {
  return Object.fromEntries(
    Object.entries(metadata.annotations ?? {}).filter(([key]) => !SYSTEM_ANNOTATIONS.has(key)),
  );
}
