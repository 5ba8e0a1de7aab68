// Tracks the total requests of the pods on a node, and computes totals with some pods added or removed. Pure.
import type { HostPort, PodRequests } from '../../../schemas/protocols/node.ts';

/** The total requests of the pods on a node. */
export interface UsedResources {
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  readonly pods: number;
  readonly storageBytes: number;
  readonly extended: ReadonlyMap<string, number>;
  /** Totals for scoring, in which a pod without requests counts with small defaults so that such pods spread too. */
  readonly scoredCpuMillis: number;
  readonly scoredMemoryBytes: number;
  readonly ports: readonly HostPort[];
}

/** Default requests for scoring a pod that has none. */
const ASSUMED_CPU_MILLIS = 100;
const ASSUMED_MEMORY_BYTES = 200 * 1_024 * 1_024;

/** Returns the requests used for scoring. */
export function scoredRequests({ cpuMillis, memoryBytes }: PodRequests) {
  return {
    scoredCpuMillis: cpuMillis || ASSUMED_CPU_MILLIS,
    scoredMemoryBytes: memoryBytes || ASSUMED_MEMORY_BYTES,
  };
}

/** The mutable usage counter of one node. */
export interface UsageCounter extends UsedResources {
  cpuMillis: number;
  memoryBytes: number;
  pods: number;
  storageBytes: number;
  scoredCpuMillis: number;
  scoredMemoryBytes: number;
  readonly extended: Map<string, number>;
  ports: PodRequests['hostPorts'];
}

export function emptyUsage(): UsageCounter {
  return {
    cpuMillis: 0,
    memoryBytes: 0,
    pods: 0,
    storageBytes: 0,
    scoredCpuMillis: 0,
    scoredMemoryBytes: 0,
    extended: new Map(),
    ports: [],
  };
}

export function countPod(used: UsageCounter, requests: PodRequests, sign: 1 | -1): void {
  const { cpuMillis, memoryBytes, storageBytes = 0, extended, hostPorts } = requests;
  const { scoredCpuMillis, scoredMemoryBytes } = scoredRequests(requests);
  used.pods += sign;
  used.cpuMillis += sign * cpuMillis;
  used.memoryBytes += sign * memoryBytes;
  used.storageBytes += sign * storageBytes;
  used.scoredCpuMillis += sign * scoredCpuMillis;
  used.scoredMemoryBytes += sign * scoredMemoryBytes;
  for (const name in extended) addTo(used.extended, name, sign * extended[name]!);
  if (hostPorts.length === 0) return;
  // Ports are removed by object identity, so a pod removes only the entries that it added.
  used.ports =
    sign === 1 ? [...used.ports, ...hostPorts] : used.ports.filter((port) => !hostPorts.includes(port));
}

/** Returns the usage without these pods. */
export function usedWithout(
  used: UsedResources,
  pods: readonly { readonly requests: PodRequests }[],
): UsedResources {
  const left: UsageCounter = { ...used, extended: new Map(used.extended), ports: [...used.ports] };
  for (const { requests } of pods) countPod(left, requests, -1);
  return left;
}

/** Returns the usage with these pods added. */
export function usedWith(
  used: UsedResources,
  pods: readonly { readonly requests: PodRequests }[],
): UsedResources {
  const more: UsageCounter = { ...used, extended: new Map(used.extended), ports: [...used.ports] };
  for (const { requests } of pods) countPod(more, requests, 1);
  return more;
}

/** Adds to a named count, and deletes the entry when it reaches zero. */
export function addTo(counts: Map<string, number>, name: string, more: number): void {
  const count = (counts.get(name) ?? 0) + more;
  if (count === 0) counts.delete(name);
  else counts.set(name, count);
}
