// The table columns of the core kinds, as in Kubernetes.

import { findCondition, isConditionTrue } from '../conditions.ts';
import type { ConfigMap } from '../config-map.ts';
import type { DisruptionBudget } from '../disruption-budget.ts';
import type { Node } from '../node.ts';
import type { KubeObject } from '../object.ts';
import type { Pod } from '../pod/kind.ts';
import type { PriorityClass } from '../priority-class.ts';
import type { Secret } from '../secret.ts';
import type { EndpointSlice } from '../service/endpoint-slice.ts';
import type { Endpoints } from '../service/endpoints.ts';
import type { Service } from '../service/kind.ts';
import { age, type Column, name } from './column.ts';
import { summarisePod } from './pod-status.ts';
import {
  clusterIpOf,
  endpointsText,
  externalIpsText,
  servicePortsText,
  serviceSelectorText,
  sliceAddresses,
  slicePorts,
} from './services.ts';

const NONE = '<none>';
export const POD_COLUMNS: readonly Column[] = [
  name,
  { header: 'Ready', cell: (pod: Pod, nowMs) => summarisePod(pod, nowMs).ready },
  { header: 'Status', cell: (pod: Pod, nowMs) => summarisePod(pod, nowMs).status },
  { header: 'Restarts', cell: (pod: Pod, nowMs) => summarisePod(pod, nowMs).restarts },
  age,
  { header: 'IP', wide: true, cell: (pod: Pod) => pod.status?.podIPs?.[0]?.ip || pod.status?.podIP || NONE },
  { header: 'Node', wide: true, cell: (pod: Pod) => pod.spec?.nodeName || NONE },
  { header: 'Nominated Node', wide: true, cell: (pod: Pod) => pod.status?.nominatedNodeName || NONE },
  { header: 'Readiness Gates', wide: true, cell: gates },
];

function gates(pod: Pod): string {
  const wanted = pod.spec?.readinessGates ?? [];
  if (wanted.length === 0) return NONE;
  const isTrue = (type: string) => isConditionTrue(pod.status?.conditions, type);
  return `${wanted.filter(({ conditionType }) => isTrue(conditionType)).length}/${wanted.length}`;
}

export const NODE_COLUMNS: readonly Column[] = [
  name,
  { header: 'Status', cell: nodeStatusText },
  { header: 'Roles', cell: (node: Node) => nodeRoles(node).join(',') || NONE },
  age,
  { header: 'Version', cell: (node: Node) => node.status?.nodeInfo?.kubeletVersion ?? '' },
  { header: 'Internal-IP', wide: true, cell: (node: Node) => addressOf(node, 'InternalIP') },
  { header: 'External-IP', wide: true, cell: (node: Node) => addressOf(node, 'ExternalIP') },
  { header: 'OS-Image', wide: true, cell: (node: Node) => node.status?.nodeInfo?.osImage || '<unknown>' },
  {
    header: 'Kernel-Version',
    wide: true,
    cell: (node: Node) => node.status?.nodeInfo?.kernelVersion || '<unknown>',
  },
  {
    header: 'Container-Runtime',
    wide: true,
    cell: (node: Node) => node.status?.nodeInfo?.containerRuntimeVersion || '<unknown>',
  },
];

function nodeStatusText(node: Node): string {
  const ready = findCondition(node.status?.conditions, 'Ready');
  const readiness = ready ? (ready.status === 'True' ? 'Ready' : 'NotReady') : 'Unknown';
  return node.spec?.unschedulable ? `${readiness},SchedulingDisabled` : readiness;
}

/** From the labels `node-role.kubernetes.io/<role>` and `kubernetes.io/role`. */
export function nodeRoles(node: KubeObject): string[] {
  const roles = new Set<string>();
  for (const [key, value] of Object.entries(node.metadata.labels ?? {})) {
    if (key.startsWith('node-role.kubernetes.io/')) roles.add(key.slice('node-role.kubernetes.io/'.length));
    else if (key === 'kubernetes.io/role') roles.add(value);
  }
  roles.delete('');
  return [...roles].sort();
}

function addressOf(node: Node, type: string): string {
  return node.status?.addresses?.find((address) => address.type === type)?.address ?? NONE;
}

export const NAMESPACE_COLUMNS: readonly Column[] = [
  name,
  { header: 'Status', cell: (object: KubeObject) => String(object.status?.phase ?? 'Active') },
  age,
];

const count = (...maps: (object | undefined)[]) =>
  String(maps.reduce((sum, map) => sum + Object.keys(map ?? {}).length, 0));

export const CONFIG_MAP_COLUMNS: readonly Column[] = [
  name,
  { header: 'Data', cell: ({ data, binaryData }: ConfigMap) => count(data, binaryData) },
  age,
];

export const SECRET_COLUMNS: readonly Column[] = [
  name,
  { header: 'Type', cell: ({ type }: Secret) => type ?? '' },
  { header: 'Data', cell: ({ data }: Secret) => count(data) },
  age,
];

export const BUDGET_COLUMNS: readonly Column[] = [
  name,
  { header: 'Min Available', cell: ({ spec }: DisruptionBudget) => String(spec?.minAvailable ?? 'N/A') },
  { header: 'Max Unavailable', cell: ({ spec }: DisruptionBudget) => String(spec?.maxUnavailable ?? 'N/A') },
  {
    header: 'Allowed Disruptions',
    cell: ({ status }: DisruptionBudget) => String(status?.disruptionsAllowed ?? 0),
  },
  age,
];

export const PRIORITY_CLASS_COLUMNS: readonly Column[] = [
  name,
  { header: 'Value', cell: ({ value }: PriorityClass) => String(value) },
  { header: 'Global-Default', cell: ({ globalDefault }: PriorityClass) => String(globalDefault === true) },
  age,
  { header: 'PreemptionPolicy', cell: ({ preemptionPolicy }: PriorityClass) => preemptionPolicy ?? '' },
];

export const SERVICE_COLUMNS: readonly Column[] = [
  name,
  { header: 'Type', cell: ({ spec }: Service) => spec?.type ?? '' },
  { header: 'Cluster-IP', cell: clusterIpOf },
  { header: 'External-IP', cell: (service: Service, _nowMs, isWide) => externalIpsText(service, isWide) },
  { header: 'Port(s)', cell: servicePortsText },
  age,
  { header: 'Selector', wide: true, cell: serviceSelectorText },
];

export const ENDPOINTS_COLUMNS: readonly Column<Endpoints>[] = [
  name,
  { header: 'Endpoints', cell: (object) => endpointsText(object) },
  age,
];

export const ENDPOINT_SLICE_COLUMNS: readonly Column[] = [
  name,
  { header: 'AddressType', cell: ({ addressType }: EndpointSlice) => addressType },
  { header: 'Ports', cell: slicePorts },
  { header: 'Endpoints', cell: sliceAddresses },
  age,
];
