// What the pods of a node ask for together: counted up and down as they come and go, or as if some were gone.
// Pure.
import type { PodRequests } from '../../../schemas/protocols/node.ts';
import type { Used } from './scene.ts';

/** What a pod that asks for nothing is counted for when nodes are compared. */
const ASSUMED_CPU_MILLIS = 100;
const ASSUMED_MEMORY_BYTES = 200 * 1_024 * 1_024;

/** What is counted of a pod when nodes are compared. */
export function scoredRequests({ cpuMillis, memoryBytes }: PodRequests) {
  return {
    scoredCpuMillis: cpuMillis || ASSUMED_CPU_MILLIS,
    scoredMemoryBytes: memoryBytes || ASSUMED_MEMORY_BYTES,
  };
}

/** A counter of one node, which goes on counting. */
export interface Counter extends Used {
  cpuMillis: number;
  memoryBytes: number;
  pods: number;
  storageBytes: number;
  scoredCpuMillis: number;
  scoredMemoryBytes: number;
  readonly extended: Map<string, number>;
  ports: PodRequests['hostPorts'];
}

export function nothingUsed(): Counter {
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

export function countPod(used: Counter, requests: PodRequests, sign: 1 | -1): void {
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
  // A pod that leaves takes its own ports along, the very objects that came with it.
  used.ports =
    sign === 1 ? [...used.ports, ...hostPorts] : used.ports.filter((port) => !hostPorts.includes(port));
}

/** The same without these pods. */
export function usedWithout(used: Used, pods: readonly { readonly requests: PodRequests }[]): Used {
  const left: Counter = { ...used, extended: new Map(used.extended), ports: [...used.ports] };
  for (const { requests } of pods) countPod(left, requests, -1);
  return left;
}

/** The same with these pods beside. */
export function usedWith(used: Used, pods: readonly { readonly requests: PodRequests }[]): Used {
  const more: Counter = { ...used, extended: new Map(used.extended), ports: [...used.ports] };
  for (const { requests } of pods) countPod(more, requests, 1);
  return more;
}

/** Adds to a count by name; what has come to nothing is forgotten. */
export function addTo(counts: Map<string, number>, name: string, more: number): void {
  const count = (counts.get(name) ?? 0) + more;
  if (count === 0) counts.delete(name);
  else counts.set(name, count);
}
