// Converts a cluster's stored objects back to manifests, omitting the objects and fields that the cluster generated.

import type { Untyped, UntypedObject } from '../../schemas/any.ts';
import { HOSTED } from '../../schemas/custom/definition.ts';
import type { Node } from '../../schemas/node.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { isTerminalPhase } from '../../schemas/pod/phase.ts';
import { hasCondition, pathOf } from '../engine/objects.ts';
import type { NodeLayout } from '../scenarios/scenario.ts';

type Stored = UntypedObject;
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
  stored: readonly Stored[],
  hasController: (type: { apiVersion: string; kind: string }) => boolean,
): KubeObject[] {
  const pathsOf = (kind: string, test: (object: Stored) => unknown): Set<string> =>
    new Set(stored.filter((object) => object.kind === kind && test(object)).map(pathOf));
  const selecting = pathsOf('Service', ({ spec }) => spec.selector);
  const provisioned = pathsOf(
    'PersistentVolume',
    ({ metadata }) => metadata.annotations?.['pv.kubernetes.io/provisioned-by'],
  );
  const isRecreated = (object: Stored): boolean =>
    isBuiltIn(object) ||
    (object.kind === 'Endpoints' && selecting.has(pathOf(object))) ||
    (object.kind === 'PersistentVolume' && provisioned.has(pathOf(object))) ||
    (object.metadata.ownerReferences ?? []).some((owner) => owner.controller && hasController(owner));
  const rank = ({ kind }: Stored): number => (FIRST.includes(kind) ? FIRST.indexOf(kind) : FIRST.length);
  return stored
    .filter((object) => !isRecreated(object) && !isFinishedOrTerminating(object))
    .sort((left, right) => rank(left) - rank(right))
    .map((object) => manifestOf(object, provisioned));
}

function isBuiltIn(object: Stored): boolean {
  const { kind, metadata } = object;
  if (kind === 'PriorityClass') return metadata.name.startsWith('system-');
  if (kind === 'ConfigMap') return metadata.name === 'kube-root-ca.crt';
  return ['Service', 'Endpoints', 'EndpointSlice'].includes(kind) && pathOf(object) === 'default/kubernetes';
}

function isFinishedOrTerminating(object: Stored): boolean {
  if (object.metadata.deletionTimestamp) return true;
  if (object.kind === 'Pod') return isTerminalPhase(object.status?.phase);
  return object.kind === 'Job' && (hasCondition(object, 'Complete') || hasCondition(object, 'Failed'));
}

function manifestOf(stored: Stored, provisioned: ReadonlySet<string>): KubeObject {
  const { status: _status, metadata, ...rest } = structuredClone(stored);
  const { kind, spec } = rest;
  const omit = (from: Untyped, ...fields: string[]): void => {
    for (const field of fields) delete from?.[field];
  };
  if (kind === 'Service') {
    if (spec?.clusterIP !== 'None') omit(spec, 'clusterIP', 'clusterIPs', 'healthCheckNodePort');
    for (const port of spec?.ports ?? []) omit(port, 'nodePort');
  }
  if (kind === 'Pod') omit(spec, 'priority', 'ephemeralContainers');
  if (kind === 'PersistentVolume') omit(spec.claimRef, 'uid', 'resourceVersion');
  if (kind === 'PersistentVolumeClaim' && provisioned.has(spec.volumeName)) {
    omit(spec, 'volumeName', 'dataSource', 'dataSourceRef');
  }
  if (kind === 'Job' && stored.apiVersion === 'batch/v1' && !spec.manualSelector) {
    omit(spec, 'selector');
    spec.template.metadata.labels = without(spec.template.metadata.labels, JOB_UID);
  }
  const labels = without(metadata.labels, JOB_UID);
  const annotations = without(metadata.annotations, ASSIGNED_ANNOTATIONS);
  omit(annotations, HOSTED);
  return { ...rest, metadata: { name: metadata.name, namespace: metadata.namespace, labels, annotations } };
}
