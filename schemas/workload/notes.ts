// Labels and annotations by which workloads, what they make and tools of Kubernetes know each other.
import { type KubeObject, LAST_APPLIED, type ObjectMeta } from '../object.ts';

/** On a ReplicaSet and its pods: which template they are of. */
export const HASH_LABEL = 'pod-template-hash';
/** On the pods of a DaemonSet or StatefulSet: the same. */
export const REVISION_LABEL = 'controller-revision-hash';
/** Counts the templates that a Deployment has had; a ReplicaSet that comes back has the newest number. */
export const REVISION = 'deployment.kubernetes.io/revision';
/** The numbers that a ReplicaSet had before. */
export const REVISION_HISTORY = 'deployment.kubernetes.io/revision-history';
/** How many pods the Deployment was to have, and might have at most, when the set was given its size. */
export const DESIRED = 'deployment.kubernetes.io/desired-replicas';
export const ALLOWED = 'deployment.kubernetes.io/max-replicas';

/** On the pods of a Job: which one they are of, by the names that Kubernetes has and had for it. */
export const JOB_NAME = 'batch.kubernetes.io/job-name';
export const JOB_UID = 'batch.kubernetes.io/controller-uid';
export const FORMER_JOB_NAME = 'job-name';
export const FORMER_JOB_UID = 'controller-uid';
/** On a pod of an indexed Job, as label and annotation: which completion it is for. */
export const JOB_INDEX = 'batch.kubernetes.io/job-completion-index';
/** The finalizer of a pod that its Job has not counted yet. */
export const JOB_TRACKING = 'batch.kubernetes.io/job-tracking';
/** On a Job that somebody made from a CronJob, beside its schedule. */
export const INSTANTIATE = 'cronjob.kubernetes.io/instantiate';
/** On a Job of a CronJob: the time that it is for. */
export const SCHEDULED = 'batch.kubernetes.io/cronjob-scheduled-timestamp';

/** The other finalizers of the pod, for a patch. */
export function withoutTracking({ finalizers = [] }: Pick<ObjectMeta, 'finalizers'>): string[] | null {
  const others = finalizers.filter((one) => one !== JOB_TRACKING);
  return others.length > 0 ? others : null;
}

/** On a pod template: the time of the last `rollout restart`. */
export const RESTARTED = 'kubectl.kubernetes.io/restartedAt';

const OWN: ReadonlySet<string> = new Set([LAST_APPLIED, REVISION, REVISION_HISTORY, DESIRED, ALLOWED]);

/** The user's annotations on a workload, which are copied to its newest revision. */
export function notesOf({ metadata }: KubeObject): Record<string, string> {
  return Object.fromEntries(Object.entries(metadata.annotations ?? {}).filter(([key]) => !OWN.has(key)));
}
