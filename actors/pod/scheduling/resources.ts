// Filters and scores for resources: whether a pod's requests fit on a node, how full the node would be, and whether the
// pod's host ports are free. Pure.
import type { HostPort, PodRequests } from '../../../schemas/protocols/node.ts';
import { scoredRequests, type UsedResources } from './node-usage.ts';
import { usedWithNominated } from './nominated.ts';
import type { Filter, Score } from './plugin.ts';
import { unresolvable } from './refusals.ts';
import type { AllocatableResources } from './scheduler-snapshot.ts';

export const NO_PORTS = "node(s) didn't have free ports for the requested pod ports";

export interface InsufficientResource {
  readonly reason: string;
  /** True when the request exceeds the node's allocatable total, so preemption cannot help. */
  readonly exceedsCapacity: boolean;
}

/** Returns every resource that is insufficient. */
export function insufficientResources(
  requests: PodRequests,
  capacity: AllocatableResources,
  used: Pick<UsedResources, 'cpuMillis' | 'memoryBytes' | 'pods' | 'storageBytes' | 'extended'>,
): InsufficientResource[] {
  const { cpuMillis, memoryBytes, storageBytes = 0, extended } = requests;
  const shortages: InsufficientResource[] = [];
  const check = (name: string, requested: number, used: number, available: number) => {
    if (requested > 0 && used + requested > available)
      shortages.push({ reason: `Insufficient ${name}`, exceedsCapacity: requested > available });
  };
  if (used.pods + 1 > capacity.pods)
    shortages.push({ reason: 'Too many pods', exceedsCapacity: capacity.pods < 1 });
  check('cpu', cpuMillis, used.cpuMillis, capacity.cpuMillis);
  check('memory', memoryBytes, used.memoryBytes, capacity.memoryBytes);
  check(
    'ephemeral-storage',
    storageBytes,
    used.storageBytes,
    capacity.storageBytes ?? Number.POSITIVE_INFINITY,
  );
  for (const name in extended) {
    check(name, extended[name]!, used.extended.get(name) ?? 0, capacity.extended?.[name] ?? 0);
  }
  return shortages;
}

/** Fast path for the common case, which allocates no list of insufficient resources. */
function fitsCpuAndMemory(
  { cpuMillis, memoryBytes, storageBytes, extended }: PodRequests,
  capacity: AllocatableResources,
  used: UsedResources,
) {
  if (storageBytes !== undefined || extended !== undefined) return false;
  const hasCpu = cpuMillis === 0 || used.cpuMillis + cpuMillis <= capacity.cpuMillis;
  const hasMemory = memoryBytes === 0 || used.memoryBytes + memoryBytes <= capacity.memoryBytes;
  return used.pods < capacity.pods && hasCpu && hasMemory;
}

export const nodeResources: Filter = (pod, snapshot) => (node) => {
  const { requests } = pod;
  const { allocatable } = node;
  const used = usedWithNominated(pod, snapshot, node);
  if (fitsCpuAndMemory(requests, allocatable, used)) return undefined;
  const shortages = insufficientResources(requests, allocatable, used);
  if (shortages.length === 0) return undefined;
  return {
    reasons: shortages.map(({ reason }) => reason),
    isResolvable: shortages.every(({ exceedsCapacity }) => !exceedsCapacity),
  };
};

const isWildcardAddress = (hostIP: string) => hostIP === '' || hostIP === '0.0.0.0' || hostIP === '::';

/** True when two pods cannot use these host ports on the same node. */
export function hostPortsConflict(a: HostPort, b: HostPort): boolean {
  if (a.port !== b.port || a.protocol !== b.protocol) return false;
  return a.hostIP === b.hostIP || isWildcardAddress(a.hostIP) || isWildcardAddress(b.hostIP);
}

export const nodePorts: Filter = (pod, snapshot) => {
  const { hostPorts } = pod.requests;
  if (hostPorts.length === 0) return undefined;
  return (node) =>
    usedWithNominated(pod, snapshot, node).ports.some((usedPort) =>
      hostPorts.some((port) => hostPortsConflict(usedPort, port)),
    )
      ? { ...unresolvable(NO_PORTS), isResolvable: true }
      : undefined;
};

function share(used: number, total: number): number {
  return total > 0 ? Math.min(1, used / total) : 1;
}

/** Prefers nodes with more free resources, which spreads requests across nodes. */
export const leastAllocated: Score = ({ requests }, _snapshot, nodes) => {
  const { scoredCpuMillis, scoredMemoryBytes } = scoredRequests(requests);
  const scores = new Float64Array(nodes.length);
  for (let index = 0; index < scores.length; index += 1) {
    const { used, allocatable } = nodes[index]!;
    const cpu = share(used.scoredCpuMillis + scoredCpuMillis, allocatable.cpuMillis);
    const memory = share(used.scoredMemoryBytes + scoredMemoryBytes, allocatable.memoryBytes);
    scores[index] = 50 * (2 - cpu - memory);
  }
  return scores;
};

/** Prefers nodes whose CPU and memory would be used in equal proportion. Does not apply to a pod without requests. */
export const balancedAllocation: Score = ({ requests }, _snapshot, nodes) => {
  const { cpuMillis, memoryBytes } = requests;
  if (cpuMillis === 0 && memoryBytes === 0) return undefined;
  return nodes.map(({ used, allocatable }) => {
    const cpu = share(used.cpuMillis + cpuMillis, allocatable.cpuMillis);
    const memory = share(used.memoryBytes + memoryBytes, allocatable.memoryBytes);
    return 100 * (1 - Math.abs(cpu - memory) / 2);
  });
};
