// The columns of workloads, as kubectl prints them.
import { isConditionTrue } from '../conditions.ts';
import type { KubeObject } from '../object.ts';
import { orThrow } from '../or-throw.ts';
import { controllerOf } from '../owner.ts';
import { formatSelector, labelSelectorIn, selectorOf } from '../selector.ts';
import type { ControllerRevision } from '../workload/controller-revision.ts';
import type { CronJob, CronJobSpec } from '../workload/cron-job.ts';
import type { DaemonSet } from '../workload/daemon-set.ts';
import type { Deployment } from '../workload/deployment.ts';
import type { Job } from '../workload/job.ts';
import type { Replicated } from '../workload/pod-template.ts';
import type { ReplicaSet } from '../workload/replica-set.ts';
import type { StatefulSet } from '../workload/stateful-set.ts';
import { ageOf, humanDuration } from './age.ts';
import { age, type Column, name } from './column.ts';

export function selectorText(object: KubeObject): string {
  return formatSelector(orThrow(selectorOf(labelSelectorIn(object)))) || '<none>';
}

const containersOf = ({ spec }: KubeObject<Partial<CronJobSpec & Replicated>>) =>
  (spec!.jobTemplate?.spec ?? spec!).template!.spec.containers;

const TEMPLATE: readonly Column[] = [
  {
    header: 'Containers',
    wide: true,
    cell: (object: Parameters<typeof containersOf>[0]) =>
      containersOf(object)
        .map(({ name }) => name)
        .join(),
  },
  {
    header: 'Images',
    wide: true,
    cell: (object: Parameters<typeof containersOf>[0]) =>
      containersOf(object)
        .map(({ image = '' }) => image)
        .join(),
  },
  { header: 'Selector', wide: true, cell: selectorText },
];

const READY: Column = {
  header: 'Ready',
  cell: ({ spec, status }: Deployment | StatefulSet) =>
    `${status?.readyReplicas ?? 0}/${spec?.replicas ?? 1}`,
};

const DEPLOYMENT: readonly Column[] = [
  READY,
  { header: 'Up-to-date', cell: ({ status }: Deployment) => String(status?.updatedReplicas ?? 0) },
  { header: 'Available', cell: ({ status }: Deployment) => String(status?.availableReplicas ?? 0) },
];

const REPLICA_SET: readonly Column[] = [
  { header: 'Desired', cell: ({ spec }: ReplicaSet) => String(spec?.replicas ?? 1) },
  { header: 'Current', cell: ({ status }: ReplicaSet) => String(status?.replicas ?? 0) },
  { header: 'Ready', cell: ({ status }: ReplicaSet) => String(status?.readyReplicas ?? 0) },
];

const DAEMON_SET: readonly Column[] = [
  { header: 'Desired', cell: ({ status }: DaemonSet) => String(status?.desiredNumberScheduled ?? 0) },
  { header: 'Current', cell: ({ status }: DaemonSet) => String(status?.currentNumberScheduled ?? 0) },
  { header: 'Ready', cell: ({ status }: DaemonSet) => String(status?.numberReady ?? 0) },
  { header: 'Up-to-date', cell: ({ status }: DaemonSet) => String(status?.updatedNumberScheduled ?? 0) },
  { header: 'Available', cell: ({ status }: DaemonSet) => String(status?.numberAvailable ?? 0) },
  { header: 'Node Selector', cell: nodeSelectorText },
];

export function nodeSelectorText({ spec }: DaemonSet): string {
  const labels = Object.entries(spec!.template.spec.nodeSelector ?? {});
  return labels.map(([key, value]) => `${key}=${value}`).join() || '<none>';
}

const JOB: readonly Column[] = [
  { header: 'Status', cell: jobStatusText },
  { header: 'Completions', cell: completionsText },
  { header: 'Duration', cell: (job: Job, nowMs) => jobDuration(job, nowMs) ?? '' },
];

function jobStatusText({ metadata, status }: Job): string {
  const isTrue = (type: string) => isConditionTrue(status?.conditions, type);
  if (isTrue('Complete')) return 'Complete';
  if (isTrue('Failed')) return 'Failed';
  if (metadata.deletionTimestamp !== undefined) return 'Terminating';
  return ['Suspended', 'FailureTarget', 'SuccessCriteriaMet'].find(isTrue) ?? 'Running';
}

function completionsText({ spec, status }: Job): string {
  const { completions, parallelism = 1 } = spec!;
  const { succeeded = 0 } = status ?? {};
  if (completions !== undefined) return `${succeeded}/${completions}`;
  return parallelism > 1 ? `${succeeded}/1 of ${parallelism}` : `${succeeded}/1`;
}

/** How long the Job has run, or undefined if it has not started. */
export function jobDuration({ status }: Job, nowMs: number): string | undefined {
  const { startTime, completionTime } = status ?? {};
  if (startTime === undefined) return undefined;
  return humanDuration((completionTime ? Date.parse(completionTime) : nowMs) - Date.parse(startTime));
}

const CRON_JOB: readonly Column[] = [
  { header: 'Schedule', cell: ({ spec }: CronJob) => spec!.schedule },
  { header: 'Timezone', cell: ({ spec }: CronJob) => spec!.timeZone ?? '<none>' },
  { header: 'Suspend', cell: ({ spec }: CronJob) => (spec!.suspend ? 'True' : 'False') },
  { header: 'Active', cell: ({ status }: CronJob) => String(status?.active?.length ?? 0) },
  {
    header: 'Last Schedule',
    cell: ({ status }: CronJob, nowMs) =>
      status?.lastScheduleTime ? ageOf(status.lastScheduleTime, nowMs) : '<none>',
  },
];

const REVISION: readonly Column[] = [
  {
    header: 'Controller',
    cell: (revision: ControllerRevision) => {
      const { apiVersion, kind, name } = controllerOf(revision) ?? {};
      return kind ? `${kind.toLowerCase()}.${apiVersion!.split('/')[0]}/${name}` : '<none>';
    },
  },
  { header: 'Revision', cell: ({ revision }: ControllerRevision) => String(revision) },
];

/** The columns between Name and Age for each kind. The `template` columns come after Age. */
export const WORKLOAD_COLUMNS = {
  deployment: DEPLOYMENT,
  replicaSet: REPLICA_SET,
  daemonSet: DAEMON_SET,
  job: JOB,
  statefulSet: [READY],
  revision: REVISION,
  cronJob: CRON_JOB,
  template: TEMPLATE,
} as const;

export const DEPLOYMENT_COLUMNS: readonly Column[] = [
  name,
  ...WORKLOAD_COLUMNS.deployment,
  age,
  ...WORKLOAD_COLUMNS.template,
];
