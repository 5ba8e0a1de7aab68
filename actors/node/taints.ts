// Derives a node's built-in taints from its conditions, as Kubernetes' node controllers do: NoSchedule immediately, and
// NoExecute when the eviction rate limiter allows it. Users' taints are unchanged. Pure.
import type { Node } from '../../schemas/node.ts';
import { type NodeConditionState, readinessIn, taintsIn } from '../../schemas/node-state.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Taint } from '../../schemas/pod/affinity.ts';
import { timestamp } from '../../schemas/time.ts';

export const NOT_READY = 'node.kubernetes.io/not-ready';
export const UNREACHABLE = 'node.kubernetes.io/unreachable';
const UNSCHEDULABLE = 'node.kubernetes.io/unschedulable';

/** Conditions that add a NoSchedule taint while they are `True`. */
const PRESSURES: Readonly<Record<string, string>> = {
  MemoryPressure: 'node.kubernetes.io/memory-pressure',
  DiskPressure: 'node.kubernetes.io/disk-pressure',
  PIDPressure: 'node.kubernetes.io/pid-pressure',
  NetworkUnavailable: 'node.kubernetes.io/network-unavailable',
};

export const MANAGED_TAINT_KEYS: ReadonlySet<string> = new Set([
  NOT_READY,
  UNREACHABLE,
  UNSCHEDULABLE,
  ...Object.values(PRESSURES),
]);

/** Applies the taints that the conditions require. Returns the same object if nothing changed. */
export function withTaints(
  node: Node,
  conditions: readonly NodeConditionState[],
  isEvicting: boolean,
  at: number,
): KubeObject {
  const present = taintsIn(node);
  const own = managedTaints(node, conditions, isEvicting).map((taint) => {
    const known = present.find(({ key, effect }) => key === taint.key && effect === taint.effect);
    return known ?? { ...taint, timeAdded: timestamp(at) };
  });
  const taints = [...present.filter(({ key }) => !MANAGED_TAINT_KEYS.has(key)), ...own];
  if (taints.length === present.length && taints.every((taint) => present.includes(taint))) return node;
  const { taints: _before, ...spec } = node.spec ?? {};
  return { ...node, spec: taints.length > 0 ? { ...spec, taints } : spec };
}

function managedTaints(node: Node, conditions: readonly NodeConditionState[], isEvicting: boolean): Taint[] {
  const taints: Taint[] = [];
  const readiness = readinessIn(conditions);
  if (readiness !== 'True') {
    const key = readiness === 'Unknown' ? UNREACHABLE : NOT_READY;
    taints.push({ key, effect: 'NoSchedule' });
    if (isEvicting) taints.push({ key, effect: 'NoExecute' });
  }
  for (const { type, status } of conditions) {
    const key = PRESSURES[type];
    if (key !== undefined && status === 'True') taints.push({ key, effect: 'NoSchedule' });
  }
  const { unschedulable } = node.spec ?? {};
  if (unschedulable) taints.push({ key: UNSCHEDULABLE, effect: 'NoSchedule' });
  return taints;
}
