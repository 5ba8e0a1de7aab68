// Describes DaemonSets and StatefulSets in kubectl's layout.
import { nodeSelectorText, selectorText } from '../../schemas/columns/workloads.ts';
import type { Event } from '../../schemas/event.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { DaemonSet } from '../../schemas/workload/daemon-set.ts';
import type { StatefulSet } from '../../schemas/workload/stateful-set.ts';
import { describeEvents } from './events.ts';
import { describePhases, describeTemplate } from './workload.ts';
import type { DescribeWriter } from './writer.ts';

export function describeDaemonSet(
  page: DescribeWriter,
  set: DaemonSet,
  pods: readonly Pod[],
  events: readonly Event[] | undefined,
): void {
  const { metadata, spec, status } = set;
  page.field(0, 'Name', metadata.name);
  page.field(0, 'Namespace', metadata.namespace);
  page.field(0, 'Selector', selectorText(set));
  page.field(0, 'Node-Selector', nodeSelectorText(set));
  page.map('Labels', metadata.labels);
  page.annotations(metadata.annotations);
  const nodes = 'Number of Nodes';
  page.line(0, `Desired ${nodes} Scheduled: ${status?.desiredNumberScheduled ?? 0}`);
  page.line(0, `Current ${nodes} Scheduled: ${status?.currentNumberScheduled ?? 0}`);
  page.line(0, `${nodes} Scheduled with Up-to-date Pods: ${status?.updatedNumberScheduled ?? 0}`);
  page.line(0, `${nodes} Scheduled with Available Pods: ${status?.numberAvailable ?? 0}`);
  page.line(0, `${nodes} Misscheduled: ${status?.numberMisscheduled ?? 0}`);
  describePhases(page, set, pods);
  describeTemplate(page, spec!.template);
  describeEvents(page, events);
}

export function describeStatefulSet(
  page: DescribeWriter,
  set: StatefulSet,
  pods: readonly Pod[],
  events: readonly Event[] | undefined,
): void {
  const { metadata, spec, status } = set;
  const { type, rollingUpdate } = spec!.updateStrategy ?? {};
  page.field(0, 'Name', metadata.name);
  page.field(0, 'Namespace', metadata.namespace);
  page.field(0, 'CreationTimestamp', page.time(metadata.creationTimestamp));
  page.field(0, 'Selector', selectorText(set));
  page.map('Labels', metadata.labels);
  page.annotations(metadata.annotations);
  page.field(0, 'Replicas', `${spec!.replicas ?? 1} desired | ${status?.replicas ?? 0} total`);
  page.field(0, 'Update Strategy', type);
  if (rollingUpdate) page.field(1, 'Partition', rollingUpdate.partition ?? 0);
  if (rollingUpdate?.maxUnavailable) page.field(1, 'MaxUnavailable', rollingUpdate.maxUnavailable);
  describePhases(page, set, pods);
  describeTemplate(page, spec!.template);
  describeClaimTemplates(page, spec!);
  describeEvents(page, events);
}

function describeClaimTemplates(
  page: DescribeWriter,
  { volumeClaimTemplates = [] }: NonNullable<StatefulSet['spec']>,
): void {
  if (volumeClaimTemplates.length === 0) {
    page.field(0, 'Volume Claims', '<none>');
    return;
  }
  page.line(0, 'Volume Claims:');
  for (const { metadata = {}, spec = {} } of volumeClaimTemplates) {
    page.field(1, 'Name', metadata.name);
    page.field(1, 'StorageClass', spec.storageClassName ?? '');
    page.map('  Labels', metadata.labels);
    page.map('  Annotations', metadata.annotations);
    page.field(1, 'Capacity', spec.resources?.requests?.storage ?? '<default>');
    page.field(1, 'Access Modes', `[${(spec.accessModes ?? []).join(' ')}]`);
  }
}
