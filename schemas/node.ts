// The kind Node.

import type * as t from 'io-ts';
import { isNetwork, NOT_NETWORK } from './addresses.ts';
import { NODE_COLUMNS } from './columns/core.ts';
import { findCondition } from './conditions.ts';
import type { Findings } from './findings.ts';
import type { Kind } from './kind.ts';
import { meta } from './meta.ts';
import { labelValueErrors, qualifiedNameErrors } from './names.ts';
import { type KubeObject, objectOf } from './object.ts';
import { taint } from './pod/affinity.ts';
import { quantities } from './references.ts';
import { anyText, choice, flag, int32, int64, text, time } from './scalars.ts';
import { list, struct } from './shape.ts';

const configSource = struct(
  'NodeConfigSource',
  {},
  {
    configMap: struct(
      'ConfigMapNodeConfigSource',
      { kubeletConfigKey: text, name: text, namespace: text },
      { resourceVersion: text, uid: text },
    ),
  },
);

export const nodeSpec = struct(
  'NodeSpec',
  {},
  {
    configSource,
    externalID: text,
    podCIDR: meta(text, 'IP range for the pods of this node.'),
    podCIDRs: meta(list(text), { listType: 'set' }),
    providerID: text,
    taints: meta(list(taint), {
      description: 'Taints repel pods that do not tolerate them.',
      listType: 'atomic',
    }),
    unschedulable: meta(flag, 'If true, no new pods are scheduled to the node.'),
  },
);

export const nodeCondition = struct(
  'NodeCondition',
  { type: meta(text, 'Ready, MemoryPressure, DiskPressure…'), status: choice('True', 'False', 'Unknown') },
  { lastHeartbeatTime: time, lastTransitionTime: time, message: text, reason: text },
);

/** The condition of a node that cannot announce load balancer addresses, so that other nodes take them over. */
export const LOAD_BALANCERS_UNAVAILABLE = 'LoadBalancersUnavailable';
/** A ready node has this condition only while its heartbeats are late. */
export const HEARTBEAT_LATE = 'HeartbeatLate';
/** The condition of a node that cannot reach the pods of another ready node. */
export const POD_NETWORK_UNAVAILABLE = 'PodNetworkUnavailable';
/** The condition of a node whose DNS server does not serve its pods. */
export const DNS_UNAVAILABLE = 'DNSUnavailable';
/** The condition of a node on which a network or FUSE file system hangs. */
export const SHARES_UNAVAILABLE = 'SharesUnavailable';

/** The conditions that are true while a node has a problem. Those that other programs add have no known meaning. */
const PROBLEMS = [
  'MemoryPressure',
  'DiskPressure',
  'PIDPressure',
  'NetworkUnavailable',
  'ServicesUnavailable',
  'NetworkPolicyUnavailable',
  POD_NETWORK_UNAVAILABLE,
  LOAD_BALANCERS_UNAVAILABLE,
  DNS_UNAVAILABLE,
  SHARES_UNAVAILABLE,
];

/** The problems that a node reports besides not being Ready. A silent node has none, since its report is outdated. */
export function nodeProblems({ status }: Node): NodeCondition[] {
  const conditions = status?.conditions ?? [];
  if (findCondition(conditions, 'Ready', 'Unknown')) return [];
  return conditions.filter((one) => one.status === 'True' && PROBLEMS.includes(one.type));
}

const systemInfo = struct(
  'NodeSystemInfo',
  {
    architecture: anyText,
    bootID: anyText,
    containerRuntimeVersion: anyText,
    kernelVersion: anyText,
    kubeProxyVersion: anyText,
    kubeletVersion: anyText,
    machineID: anyText,
    operatingSystem: anyText,
    osImage: anyText,
    systemUUID: anyText,
  },
  { swap: struct('NodeSwapStatus', {}, { capacity: int64 }) },
);

const runtimeFeatures = struct(
  'NodeRuntimeHandlerFeatures',
  {},
  { recursiveReadOnlyMounts: flag, userNamespaces: flag },
);

export const nodeStatus = struct(
  'NodeStatus',
  {},
  {
    addresses: meta(list(struct('NodeAddress', { address: text, type: text }, {})), {
      listType: 'map',
      mergeKey: 'type',
    }),
    allocatable: meta(quantities, 'Resources available to pods.'),
    capacity: meta(quantities, 'Total resources of the node.'),
    conditions: meta(list(nodeCondition), { listType: 'map', mergeKey: 'type' }),
    config: struct(
      'NodeConfigStatus',
      {},
      { active: configSource, assigned: configSource, error: text, lastKnownGood: configSource },
    ),
    daemonEndpoints: struct(
      'NodeDaemonEndpoints',
      {},
      { kubeletEndpoint: struct('DaemonEndpoint', { Port: int32 }, {}) },
    ),
    declaredFeatures: list(text),
    features: struct('NodeFeatures', {}, { supplementalGroupsPolicy: flag }),
    images: list(struct('ContainerImage', {}, { names: list(text), sizeBytes: int64 })),
    nodeInfo: systemInfo,
    phase: text,
    runtimeHandlers: list(struct('NodeRuntimeHandler', {}, { features: runtimeFeatures, name: text })),
    volumesAttached: list(struct('AttachedVolume', { devicePath: text, name: text }, {})),
    volumesInUse: list(text),
  },
);

export type NodeSpec = t.TypeOf<typeof nodeSpec>;
export type NodeStatus = t.TypeOf<typeof nodeStatus>;
export type NodeCondition = t.TypeOf<typeof nodeCondition>;
export type Node = KubeObject<NodeSpec, NodeStatus>;

export const nodeKind: Kind<'nodes', Node> = {
  kind: 'Node',
  apiVersion: 'v1',
  plural: 'nodes',
  singular: 'node',
  shortNames: ['no'],
  namespaced: false,
  categories: [],
  columns: NODE_COLUMNS,
  createsWithStatus: true,
  selectableFields: ['spec.unschedulable'],
  codec: meta(objectOf('Node', 'v1', nodeSpec, nodeStatus), 'A machine that runs pods.'),
  rules: checkNode,
  updateRules: (before: Node, after: Node, findings: Findings) => {
    const { podCIDR } = before.spec ?? {};
    if (!podCIDR || after.spec?.podCIDR === podCIDR) return;
    findings.forbidden('spec.podCIDRs', 'node updates may not change podCIDR except from "" to valid');
  },
};

function checkNode({ spec }: Node, findings: Findings): void {
  for (const range of [...(spec?.podCIDR ? [spec.podCIDR] : []), ...(spec?.podCIDRs ?? [])]) {
    if (!isNetwork(range)) findings.invalid('spec.podCIDRs', range, NOT_NETWORK);
  }
  const seen = new Set<string>();
  spec?.taints?.forEach(({ key, value, effect }, index) => {
    const path = `spec.taints[${index}]`;
    if (key !== '') findings.invalidEach(`${path}.key`, key, qualifiedNameErrors(key));
    if (value) findings.invalidEach(`${path}.value`, value, labelValueErrors(value));
    if (seen.has(`${key}:${effect}`)) findings.duplicate(path, { key, value, effect });
    seen.add(`${key}:${effect}`);
  });
}

/** The port on which scrapers expect a node's metrics. */
export const KUBELET_PORT = 10_250;
