// Filters and scores for resources: whether a pod's requests fit on a node, how full the node would be, and whether the
// pod's host ports are free. Pure.
import type { HostPort, PodRequests } from '../../../schemas/protocols/node.ts';
import { takenOn } from './nominated.ts';
import type { Filter, Score } from './plugin.ts';
import { wontTake } from './refusals.ts';
import type { Room, Used } from './scene.ts';
import { scoredRequests } from './used.ts';

export const NO_PORTS = "node(s) didn't have free ports for the requested pod ports";

export interface Lack {
  readonly reason: string;
  /** True when the request exceeds the node's allocatable total, so preemption cannot help. */
  readonly isForEver: boolean;
}

/** Returns every resource that is insufficient. */
export function lacksOf(
  requests: PodRequests,
  room: Room,
  used: Pick<Used, 'cpuMillis' | 'memoryBytes' | 'pods' | 'storageBytes' | 'extended'>,
): Lack[] {
  const { cpuMillis, memoryBytes, storageBytes = 0, extended } = requests;
  const lacks: Lack[] = [];
  const look = (name: string, asked: number, taken: number, all: number) => {
    if (asked > 0 && taken + asked > all)
      lacks.push({ reason: `Insufficient ${name}`, isForEver: asked > all });
  };
  if (used.pods + 1 > room.pods) lacks.push({ reason: 'Too many pods', isForEver: room.pods < 1 });
  look('cpu', cpuMillis, used.cpuMillis, room.cpuMillis);
  look('memory', memoryBytes, used.memoryBytes, room.memoryBytes);
  look('ephemeral-storage', storageBytes, used.storageBytes, room.storageBytes ?? Number.POSITIVE_INFINITY);
  for (const name in extended) {
    look(name, extended[name]!, used.extended.get(name) ?? 0, room.extended?.[name] ?? 0);
  }
  return lacks;
}

/** Fast path for the common case, which allocates no list of insufficient resources. */
function fitsPlainly(
  { cpuMillis, memoryBytes, storageBytes, extended }: PodRequests,
  room: Room,
  used: Used,
) {
  if (storageBytes !== undefined || extended !== undefined) return false;
  const hasCpu = cpuMillis === 0 || used.cpuMillis + cpuMillis <= room.cpuMillis;
  const hasMemory = memoryBytes === 0 || used.memoryBytes + memoryBytes <= room.memoryBytes;
  return used.pods < room.pods && hasCpu && hasMemory;
}

export const nodeResources: Filter = (pod, scene) => (node) => {
  const { requests } = pod;
  const { allocatable } = node;
  const taken = takenOn(pod, scene, node);
  if (fitsPlainly(requests, allocatable, taken)) return undefined;
  const lacks = lacksOf(requests, allocatable, taken);
  if (lacks.length === 0) return undefined;
  return {
    reasons: lacks.map(({ reason }) => reason),
    isFull: lacks.every(({ isForEver }) => !isForEver),
  };
};

const isAny = (hostIP: string) => hostIP === '' || hostIP === '0.0.0.0' || hostIP === '::';

/** True when two pods cannot use these host ports on the same node. */
export function areSame(a: HostPort, b: HostPort): boolean {
  if (a.port !== b.port || a.protocol !== b.protocol) return false;
  return a.hostIP === b.hostIP || isAny(a.hostIP) || isAny(b.hostIP);
}

export const nodePorts: Filter = (pod, scene) => {
  const { hostPorts } = pod.requests;
  if (hostPorts.length === 0) return undefined;
  return (node) =>
    takenOn(pod, scene, node).ports.some((taken) => hostPorts.some((port) => areSame(taken, port)))
      ? { ...wontTake(NO_PORTS), isFull: true }
      : undefined;
};

function share(used: number, total: number): number {
  return total > 0 ? Math.min(1, used / total) : 1;
}

/** Prefers nodes with more free resources, which spreads requests across nodes. */
export const leastAllocated: Score = ({ requests }, _scene, nodes) => {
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
export const balancedAllocation: Score = ({ requests }, _scene, nodes) => {
  const { cpuMillis, memoryBytes } = requests;
  if (cpuMillis === 0 && memoryBytes === 0) return undefined;
  return nodes.map(({ used, allocatable }) => {
    const cpu = share(used.cpuMillis + cpuMillis, allocatable.cpuMillis);
    const memory = share(used.memoryBytes + memoryBytes, allocatable.memoryBytes);
    return 100 * (1 - Math.abs(cpu - memory) / 2);
  });
};
