// The messages of workloads and autoscalers, for the generated reference.
import type { MessageRow } from '../../schemas/protocols/message-row.ts';
import { MetricsRead, TargetFailed, TargetScaled } from './autoscaler/events.ts';
import { CronJobNotCreated, CronJobsObserved, CronRefused } from './cronjob/events.ts';
import { DeploymentCollided, DeploymentObserved, DeploymentRefused } from './deployment/events.ts';
import { JobObserved, JobPodsNotCreated } from './job/events.ts';
import { SetCounted, SetPodsNotCreated, SetScaleRequest } from './replicaset/events.ts';
import { PodsNotCreated, PodsObserved } from './revisioned-set/events.ts';

const toDeployment = 'troupe.<cluster>.mail.<shard>.deployments.<namespace>.<name>';
const toSet = 'troupe.<cluster>.mail.<shard>.replicasets.<namespace>.<name>';
const toDaemonSet = 'troupe.<cluster>.mail.<shard>.daemonsets.<namespace>.<name>';
const toJob = 'troupe.<cluster>.mail.<shard>.jobs.<namespace>.<name>';
const toStatefulSet = 'troupe.<cluster>.mail.<shard>.statefulsets.<namespace>.<name>';
const toCronJob = 'troupe.<cluster>.mail.<shard>.cronjobs.<namespace>.<name>';
const toAutoscaler = 'troupe.<cluster>.mail.<shard>.horizontalpodautoscalers.<namespace>.<name>';

export const WORKLOAD_MAIL_MESSAGES: readonly MessageRow[] = [
  { subject: toSet, from: 'its reconcile step', about: 'The owned pods.', body: SetCounted },
  { subject: toSet, from: 'itself', about: 'Requested pods could not be created.', body: SetPodsNotCreated },
  { subject: toSet, from: 'Deployment', about: 'Scale to this number of pods.', body: SetScaleRequest },
  {
    subject: toDeployment,
    from: 'its reconcile step',
    about: 'The owned ReplicaSets.',
    body: DeploymentObserved,
  },
  {
    subject: toDeployment,
    from: 'itself',
    about: 'The name of the next ReplicaSet is already taken.',
    body: DeploymentCollided,
  },
  {
    subject: toDeployment,
    from: 'itself',
    about: 'The API refused the next ReplicaSet.',
    body: DeploymentRefused,
  },
  {
    subject: toDaemonSet,
    from: 'its reconcile step',
    about: 'The nodes and the owned pods.',
    body: PodsObserved,
  },
  {
    subject: toDaemonSet,
    from: 'itself',
    about: 'Requested pods could not be created.',
    body: PodsNotCreated,
  },
  {
    subject: toJob,
    from: 'its reconcile step',
    about: 'The pods that the Job still tracks.',
    body: JobObserved,
  },
  { subject: toJob, from: 'itself', about: 'Requested pods could not be created.', body: JobPodsNotCreated },
  { subject: toStatefulSet, from: 'its reconcile step', about: 'The owned pods.', body: PodsObserved },
  {
    subject: toStatefulSet,
    from: 'itself',
    about: 'Requested pods could not be created.',
    body: PodsNotCreated,
  },
  { subject: toCronJob, from: 'its reconcile step', about: 'The owned Jobs.', body: CronJobsObserved },
  {
    subject: toCronJob,
    from: 'itself',
    about: 'The name of the requested Job is or was taken.',
    body: CronJobNotCreated,
  },
  { subject: toCronJob, from: 'itself', about: 'The API refused the requested Job.', body: CronRefused },
  { subject: toAutoscaler, from: 'itself', about: 'The replicas that each metric needs.', body: MetricsRead },
  { subject: toAutoscaler, from: 'itself', about: 'The target was scaled.', body: TargetScaled },
  {
    subject: toAutoscaler,
    from: 'itself',
    about: 'The target could not be read or scaled.',
    body: TargetFailed,
  },
];
