// The columns of each kind, as Kubernetes has them: `troupe get` prints them, and kubectl gets them as tables. Kinds
// without columns of their own show their name and age.
import type { ConfigMap } from '../config-map.ts';
import type { DisruptionBudget } from '../disruption-budget.ts';
import type { Kind } from '../kinds.ts';
import type { Node } from '../node.ts';
import type { KubeObject } from '../object.ts';
import type { Pod } from '../pod/kind.ts';
import type { PriorityClass } from '../priority-class.ts';
import type { Secret } from '../secret.ts';
import type { EndpointSlice } from '../service/endpoint-slice.ts';
import type { Service } from '../service/kind.ts';
import { ageOf } from './age.ts';
import { EVENT } from './events.ts';
import { summarise } from './pod-status.ts';
import {
  clusterIpOf,
  endpointsText,
  externalOf,
  portsOf,
  selectorOf,
  sliceAddresses,
  slicePorts,
} from './services.ts';
import { SNAPSHOT, SNAPSHOT_CLASS, SNAPSHOT_CONTENT } from './snapshots.ts';
import { CLAIM, CLASS, VOLUME, VOLUME_MODE } from './volumes.ts';
import { WORKLOADS } from './workloads.ts';

export interface Column {
  readonly header: string;
  /** Shown with `-o wide` only. */
  readonly wide?: true;
  readonly cell: (object: any, nowMs: number, isWide?: boolean) => string;
}

const NONE = '<none>';
const name: Column = { header: 'Name', cell: (object: KubeObject) => object.metadata.name };
const age: Column = {
  header: 'Age',
  cell: (object: KubeObject, nowMs) => ageOf(object.metadata.creationTimestamp, nowMs),
};

const POD: readonly Column[] = [
  name,
  { header: 'Ready', cell: (pod: Pod, nowMs) => summarise(pod, nowMs).ready },
  { header: 'Status', cell: (pod: Pod, nowMs) => summarise(pod, nowMs).status },
  { header: 'Restarts', cell: (pod: Pod, nowMs) => summarise(pod, nowMs).restarts },
  age,
  { header: 'IP', wide: true, cell: (pod: Pod) => pod.status?.podIPs?.[0]?.ip || pod.status?.podIP || NONE },
  { header: 'Node', wide: true, cell: (pod: Pod) => pod.spec?.nodeName || NONE },
  { header: 'Nominated Node', wide: true, cell: (pod: Pod) => pod.status?.nominatedNodeName || NONE },
  { header: 'Readiness Gates', wide: true, cell: gates },
];

function gates(pod: Pod): string {
  const wanted = pod.spec?.readinessGates ?? [];
  if (wanted.length === 0) return NONE;
  const isTrue = (type: string) =>
    (pod.status?.conditions ?? []).some(
      (condition) => condition.type === type && condition.status === 'True',
    );
  return `${wanted.filter(({ conditionType }) => isTrue(conditionType)).length}/${wanted.length}`;
}

const NODE: readonly Column[] = [
  name,
  { header: 'Status', cell: nodeStatusWord },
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

function nodeStatusWord(node: Node): string {
  const ready = node.status?.conditions?.find(({ type }) => type === 'Ready');
  const word = ready ? (ready.status === 'True' ? 'Ready' : 'NotReady') : 'Unknown';
  return node.spec?.unschedulable ? `${word},SchedulingDisabled` : word;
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

const NAMESPACE: readonly Column[] = [
  name,
  { header: 'Status', cell: (object: KubeObject) => String(object.status?.phase ?? 'Active') },
  age,
];

const count = (...maps: (object | undefined)[]) =>
  String(maps.reduce((sum, map) => sum + Object.keys(map ?? {}).length, 0));

const CONFIG_MAP: readonly Column[] = [
  name,
  { header: 'Data', cell: ({ data, binaryData }: ConfigMap) => count(data, binaryData) },
  age,
];

const SECRET: readonly Column[] = [
  name,
  { header: 'Type', cell: ({ type }: Secret) => type ?? '' },
  { header: 'Data', cell: ({ data }: Secret) => count(data) },
  age,
];

const BUDGET: readonly Column[] = [
  name,
  { header: 'Min Available', cell: ({ spec }: DisruptionBudget) => String(spec?.minAvailable ?? 'N/A') },
  { header: 'Max Unavailable', cell: ({ spec }: DisruptionBudget) => String(spec?.maxUnavailable ?? 'N/A') },
  {
    header: 'Allowed Disruptions',
    cell: ({ status }: DisruptionBudget) => String(status?.disruptionsAllowed ?? 0),
  },
  age,
];

const PRIORITY_CLASS: readonly Column[] = [
  name,
  { header: 'Value', cell: ({ value }: PriorityClass) => String(value) },
  { header: 'Global-Default', cell: ({ globalDefault }: PriorityClass) => String(globalDefault === true) },
  age,
  { header: 'PreemptionPolicy', cell: ({ preemptionPolicy }: PriorityClass) => preemptionPolicy ?? '' },
];

const SERVICE: readonly Column[] = [
  name,
  { header: 'Type', cell: ({ spec }: Service) => spec?.type ?? '' },
  { header: 'Cluster-IP', cell: clusterIpOf },
  { header: 'External-IP', cell: (service: Service, _nowMs, isWide) => externalOf(service, isWide) },
  { header: 'Port(s)', cell: portsOf },
  age,
  { header: 'Selector', wide: true, cell: selectorOf },
];

const ENDPOINTS: readonly Column[] = [
  name,
  { header: 'Endpoints', cell: (object) => endpointsText(object) },
  age,
];

const ENDPOINT_SLICE: readonly Column[] = [
  name,
  { header: 'AddressType', cell: ({ addressType }: EndpointSlice) => addressType },
  { header: 'Ports', cell: slicePorts },
  { header: 'Endpoints', cell: sliceAddresses },
  age,
];

const COLUMNS: Readonly<Record<string, readonly Column[]>> = {
  pods: POD,
  nodes: NODE,
  namespaces: NAMESPACE,
  events: EVENT,
  configmaps: CONFIG_MAP,
  secrets: SECRET,
  priorityclasses: PRIORITY_CLASS,
  poddisruptionbudgets: BUDGET,
  services: SERVICE,
  endpoints: ENDPOINTS,
  endpointslices: ENDPOINT_SLICE,
  deployments: [name, ...WORKLOADS.deployment, age, ...WORKLOADS.template],
  replicasets: [name, ...WORKLOADS.replicaSet, age, ...WORKLOADS.template],
  daemonsets: [name, ...WORKLOADS.daemonSet, age, ...WORKLOADS.template],
  cronjobs: [name, ...WORKLOADS.cronJob, age, ...WORKLOADS.template],
  jobs: [name, ...WORKLOADS.job, age, ...WORKLOADS.template],
  controllerrevisions: [name, ...WORKLOADS.revision, age],
  statefulsets: [name, ...WORKLOADS.statefulSet, age, ...WORKLOADS.template.slice(0, 2)],
  persistentvolumes: [name, ...VOLUME, age, VOLUME_MODE],
  persistentvolumeclaims: [name, ...CLAIM, age, VOLUME_MODE],
  storageclasses: [...CLASS, age],
  volumesnapshots: [name, ...SNAPSHOT, age],
  volumesnapshotcontents: [name, ...SNAPSHOT_CONTENT, age],
  volumesnapshotclasses: [name, ...SNAPSHOT_CLASS, age],
};

/** All columns of a kind. */
export function allColumnsOf({ plural }: Pick<Kind, 'plural'>): readonly Column[] {
  return COLUMNS[plural] ?? [name, age];
}

/** Those that are printed, with their headers in capitals. */
export function columnsOf(kind: Pick<Kind, 'plural'>, wide: boolean): Column[] {
  return allColumnsOf(kind)
    .filter((column) => wide || !column.wide)
    .map((column) => ({
      ...column,
      header: column.header.toUpperCase(),
      cell: (object, nowMs) => column.cell(object, nowMs, wide),
    }));
}
