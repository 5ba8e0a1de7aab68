// Converts a cluster's stored objects back to manifests, omitting the objects and fields that the cluster generated.

import { CHECKED_RELEASE, HOSTED, KIND_SET, SERVICE } from '../../schemas/custom/definition.ts';
import type { Node } from '../../schemas/node.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { isTerminalPhase } from '../../schemas/pod/phase.ts';
import { isDnsPlaceholder } from '../../schemas/service/dns-service.ts';
import { hasCondition, isKind, pathOf } from '../engine/objects.ts';
import type { NodeLayout } from '../scenarios/scenario.ts';

type Labels = Readonly<Record<string, string>>;

const ASSIGNED_ANNOTATIONS =
  /^(pv|volume|volume\.beta|deployment)\.kubernetes\.io\/|\/last-applied-configuration$/;
const JOB_UID = /(^|\/)controller-uid$/;
/** Forked nodes start healthy, but a cordon stays. */
const CONDITION_TAINTS = /^node\.kubernetes\.io\/(?!unschedulable)/;

/** Objects that others refer to are applied first, in this order. */
const FIRST = [
  'Namespace',
  'CustomResourceDefinition',
  'PriorityClass',
  'StorageClass',
  'ServiceAccount',
  'Secret',
  'ConfigMap',
  'LimitRange',
  'PersistentVolume',
  'PersistentVolumeClaim',
];

function without(labels: Labels | undefined, pattern: RegExp): Labels | undefined {
  return labels && Object.fromEntries(Object.entries(labels).filter(([key]) => !pattern.test(key)));
}

export function nodeLayout({ metadata, spec, status }: Node): NodeLayout {
  const { cpu, memory, pods } = status?.allocatable ?? {};
  const taints = spec?.taints
    ?.filter(({ key }) => !CONDITION_TAINTS.test(key))
    .map(({ key, value, effect }) => ({ key, value, effect }));
  const capacity = cpu && memory && pods ? { cpu, memory, pods } : undefined;
  return { name: metadata.name, labels: metadata.labels, taints, capacity };
}

/** `hasController` returns whether a kind's controller runs in the simulation and will recreate the objects it owns. */
export function manifestsOf(
  stored: readonly KubeObject[],
  hasController: (type: { apiVersion: string; kind: string }) => boolean,
): KubeObject[] {
  const pathsOf = (kind: string, test: (object: KubeObject) => unknown): Set<string> =>
    new Set(stored.filter((object) => object.kind === kind && test(object)).map(pathOf));
  const selecting = pathsOf('Service', ({ spec }) => spec?.selector);
  const provisioned = pathsOf(
    'PersistentVolume',
    ({ metadata }) => metadata.annotations?.['pv.kubernetes.io/provisioned-by'],
  );
  const isRecreated = (object: KubeObject): boolean =>
    isBuiltIn(object) ||
    (object.kind === 'Endpoints' && selecting.has(pathOf(object))) ||
    (object.kind === 'PersistentVolume' && provisioned.has(pathOf(object))) ||
    (object.metadata.ownerReferences ?? []).some((owner) => owner.controller && hasController(owner));
  const rank = ({ kind }: KubeObject): number => (FIRST.includes(kind) ? FIRST.indexOf(kind) : FIRST.length);
  return stored
    .filter((object) => !isRecreated(object) && !isFinishedOrTerminating(object))
    .sort((left, right) => rank(left) - rank(right))
    .map((object) => manifestOf(object, provisioned));
}

function isBuiltIn(object: KubeObject): boolean {
  const { kind, metadata } = object;
  if (kind === 'PriorityClass') return metadata.name.startsWith('system-');
  if (kind === 'ConfigMap') return metadata.name === 'kube-root-ca.crt';
  if (kind === 'Service' && isDnsPlaceholder(object)) return true;
  return ['Service', 'Endpoints', 'EndpointSlice'].includes(kind) && pathOf(object) === 'default/kubernetes';
}

function isFinishedOrTerminating(object: KubeObject): boolean {
  if (object.metadata.deletionTimestamp) return true;
  if (isKind(object, 'Pod')) return isTerminalPhase(object.status?.phase);
  return object.kind === 'Job' && (hasCondition(object, 'Complete') || hasCondition(object, 'Failed'));
}

function omit<T extends object>(from: T | undefined, ...fields: (keyof T)[]): void {
  for (const field of fields) delete from?.[field];
}

/** Removes, in place, the fields of the spec that the cluster assigned. */
function omitAssignedFields(object: KubeObject, provisioned: ReadonlySet<string>): void {
  if (isKind(object, 'Service')) {
    const { spec } = object;
    if (spec?.clusterIP !== 'None') omit(spec, 'clusterIP', 'clusterIPs', 'healthCheckNodePort');
    for (const port of spec?.ports ?? []) omit(port, 'nodePort');
  }
  if (isKind(object, 'Pod')) omit(object.spec, 'priority', 'ephemeralContainers');
  if (isKind(object, 'PersistentVolume')) omit(object.spec?.claimRef, 'uid', 'resourceVersion');
  if (isKind(object, 'PersistentVolumeClaim') && provisioned.has(object.spec?.volumeName ?? '')) {
    omit(object.spec, 'volumeName', 'dataSource', 'dataSourceRef');
  }
  if (isKind(object, 'Job') && object.apiVersion === 'batch/v1' && !object.spec!.manualSelector) {
    omit(object.spec, 'selector');
    const metadata = object.spec!.template.metadata!;
    metadata.labels = without(metadata.labels, JOB_UID);
  }
}

function manifestOf(stored: KubeObject, provisioned: ReadonlySet<string>): KubeObject {
  const copy = structuredClone(stored);
  omitAssignedFields(copy, provisioned);
  const { status: _status, metadata, ...rest } = copy;
  const labels = without(metadata.labels, JOB_UID);
  const annotations = without(metadata.annotations, ASSIGNED_ANNOTATIONS);
  for (const name of [HOSTED, CHECKED_RELEASE, SERVICE, KIND_SET]) omit(annotations, name);
  return { ...rest, metadata: { name: metadata.name, namespace: metadata.namespace, labels, annotations } };
}
