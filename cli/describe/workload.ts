// Describes Deployments and ReplicaSets in kubectl's layout.

import { canonicalTemplate } from '../../actors/workload/deployment/template.ts';
import { selectorText } from '../../schemas/columns/workloads.ts';
import type { Event } from '../../schemas/event.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { controllerOf } from '../../schemas/owner.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { Deployment } from '../../schemas/workload/deployment.ts';
import type { PodTemplate } from '../../schemas/workload/pod-template.ts';
import type { ReplicaSet } from '../../schemas/workload/replica-set.ts';
import { describeContainers } from './container.ts';
import { describeEvents } from './events.ts';
import { tolerationText } from './pod.ts';
import { describeVolumes } from './volumes.ts';
import type { DescribeWriter } from './writer.ts';

export function describeDeployment(
  page: DescribeWriter,
  deployment: Deployment,
  sets: readonly ReplicaSet[],
  events: readonly Event[] | undefined,
): void {
  const { metadata, spec, status = {} } = deployment;
  const { replicas = 1, strategy = {}, minReadySeconds = 0, template } = spec!;
  const { updatedReplicas = 0, availableReplicas = 0, unavailableReplicas = 0 } = status;
  page.field(0, 'Name', metadata.name);
  page.field(0, 'Namespace', metadata.namespace);
  page.field(0, 'CreationTimestamp', page.time(metadata.creationTimestamp));
  page.map('Labels', metadata.labels);
  page.annotations(metadata.annotations);
  page.field(0, 'Selector', selectorText(deployment));
  const counts = [
    `${replicas} desired`,
    `${updatedReplicas} updated`,
    `${status.replicas ?? 0} total`,
    `${availableReplicas} available`,
    `${unavailableReplicas} unavailable`,
  ];
  page.field(0, 'Replicas', counts.join(' | '));
  page.field(0, 'StrategyType', strategy.type ?? 'RollingUpdate');
  page.field(0, 'MinReadySeconds', minReadySeconds);
  const { maxUnavailable, maxSurge } = strategy.rollingUpdate ?? {};
  if (strategy.rollingUpdate) {
    page.field(0, 'RollingUpdateStrategy', `${maxUnavailable} max unavailable, ${maxSurge} max surge`);
  }
  describeTemplate(page, template);
  describeConditions(page, status.conditions);
  const newest = findNewReplicaSet(deployment, sets);
  page.field(0, 'OldReplicaSets', setsText(sets.filter((set) => set !== newest)));
  page.field(0, 'NewReplicaSet', setsText(newest ? [newest] : []));
  describeEvents(page, events);
}

function setsText(sets: readonly ReplicaSet[]): string {
  const texts = sets.map(
    ({ metadata, spec, status }) =>
      `${metadata.name} (${status?.replicas ?? 0}/${spec?.replicas ?? 0} replicas created)`,
  );
  return texts.join(', ') || '<none>';
}

export function describeReplicaSet(
  page: DescribeWriter,
  set: ReplicaSet,
  pods: readonly Pod[],
  events: readonly Event[] | undefined,
): void {
  const { metadata, spec, status = {} } = set;
  page.field(0, 'Name', metadata.name);
  page.field(0, 'Namespace', metadata.namespace);
  page.field(0, 'Selector', selectorText(set));
  page.map('Labels', metadata.labels);
  page.annotations(metadata.annotations);
  const owner = controllerOf(set);
  if (owner) page.field(0, 'Controlled By', `${owner.kind}/${owner.name}`);
  page.field(0, 'Replicas', `${status.replicas ?? 0} current / ${spec?.replicas ?? 1} desired`);
  describePhases(page, set, pods);
  describeTemplate(page, spec!.template);
  describeConditions(page, status.conditions);
  describeEvents(page, events);
}

/** Counts the workload's pods by phase. */
export function describePhases(
  page: DescribeWriter,
  { metadata }: Pick<KubeObject, 'metadata'>,
  pods: readonly Pod[],
): void {
  const owned = pods.filter((pod) => controllerOf(pod)?.uid === metadata.uid);
  const inPhase = (phase: string) => owned.filter((pod) => (pod.status?.phase ?? 'Pending') === phase).length;
  const phases = { Running: 'Running', Waiting: 'Pending', Succeeded: 'Succeeded', Failed: 'Failed' };
  const counts = Object.entries(phases).map(([word, phase]) => `${inPhase(phase)} ${word}`);
  page.field(0, 'Pods Status', counts.join(' / '));
}

type Conditions = readonly { type: string; status: string; reason?: string }[];

function describeConditions(page: DescribeWriter, conditions: Conditions = []): void {
  if (conditions.length === 0) return;
  page.block('Conditions:\n  Type\tStatus\tReason');
  page.line(1, '----\t------\t------');
  for (const { type, status, reason = '' } of conditions) page.line(1, `${type} \t${status}\t${reason}`);
}

export function describeTemplate(page: DescribeWriter, { metadata = {}, spec }: PodTemplate): void {
  page.line(0, 'Pod Template:');
  page.map('  Labels', metadata.labels);
  const annotations = Object.entries(metadata.annotations ?? {}).map(([name, value]) => `${name}: ${value}`);
  if (annotations.length > 0) page.list('  Annotations', annotations);
  if (spec.serviceAccountName) page.field(1, 'Service Account', spec.serviceAccountName);
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: '' }, spec };
  if (spec.initContainers?.length) {
    describeContainers(page, '  Init Containers', spec.initContainers, undefined, pod);
  }
  describeContainers(page, '  Containers', spec.containers, undefined, pod);
  describeVolumes(page, spec.volumes ?? [], '  ');
  if (spec.priorityClassName) page.field(1, 'Priority Class Name', spec.priorityClassName);
  page.map('  Node-Selectors', spec.nodeSelector);
  page.list('  Tolerations', (spec.tolerations ?? []).map(tolerationText).sort());
}

/** The ReplicaSet of the current template. */
function findNewReplicaSet({ spec }: Deployment, sets: readonly ReplicaSet[]): ReplicaSet | undefined {
  const text = canonicalTemplate(spec!.template);
  return sets.find((set) => canonicalTemplate(set.spec!.template) === text);
}
