// Filters and scores for taints and tolerations, and the taints that a node's conditions imply. Pure.
import { findCondition } from '../../../schemas/conditions.ts';
import type { NodeCondition } from '../../../schemas/node.ts';
import type { Filter, Score } from './plugin.ts';
import type { Toleration } from './pod-info.ts';
import { unresolvable } from './refusals.ts';
import type { Taint } from './scheduler-snapshot.ts';

const UNSCHEDULABLE: Taint = { key: 'node.kubernetes.io/unschedulable', effect: 'NoSchedule' };

/** Conditions that block scheduling, even if the corresponding taint has not been set yet. */
const PRESSURES: Readonly<Record<string, string>> = {
  MemoryPressure: 'node.kubernetes.io/memory-pressure',
  DiskPressure: 'node.kubernetes.io/disk-pressure',
  PIDPressure: 'node.kubernetes.io/pid-pressure',
  NetworkUnavailable: 'node.kubernetes.io/network-unavailable',
};

/** Returns a node's taints, including those implied by its conditions. */
export function effectiveTaints(
  taints: readonly Taint[],
  conditions: readonly Pick<NodeCondition, 'type' | 'status'>[],
): readonly Taint[] {
  const ready = findCondition(conditions, 'Ready')?.status;
  const implied: string[] = [];
  if (ready !== 'True')
    implied.push(`node.kubernetes.io/${ready === 'Unknown' ? 'unreachable' : 'not-ready'}`);
  for (const { type, status } of conditions) {
    const key = Object.hasOwn(PRESSURES, type) ? PRESSURES[type] : undefined;
    if (key && status === 'True') implied.push(key);
  }
  const missing = implied.filter(
    (key) => !taints.some((taint) => taint.key === key && blocksScheduling(taint)),
  );
  return missing.length === 0
    ? taints
    : [...taints, ...missing.map((key) => ({ key, effect: 'NoSchedule' }))];
}

export function blocksScheduling({ effect }: Taint): boolean {
  return effect === 'NoSchedule' || effect === 'NoExecute';
}

export function tolerates(toleration: Toleration, taint: Taint): boolean {
  if (toleration.effect && toleration.effect !== taint.effect) return false;
  if (!toleration.key) return toleration.operator === 'Exists';
  if (toleration.key !== taint.key) return false;
  return toleration.operator === 'Exists' || (toleration.value ?? '') === (taint.value ?? '');
}

export function untolerated(tolerations: readonly Toleration[], taints: readonly Taint[]): Taint | undefined {
  return taints.find((taint) => !tolerations.some((toleration) => tolerates(toleration, taint)));
}

export const nodeUnschedulable: Filter = ({ tolerations }) => {
  const isTolerated = tolerations.some((toleration) => tolerates(toleration, UNSCHEDULABLE));
  return isTolerated
    ? undefined
    : ({ unschedulable }) => (unschedulable ? unresolvable('node(s) were unschedulable') : undefined);
};

export const taintToleration: Filter =
  ({ tolerations }) =>
  ({ taints }) => {
    const taint = taints.length > 0 ? untolerated(tolerations, taints) : undefined;
    return taint && unresolvable(`node(s) had untolerated taint {${taint.key}: ${taint.value ?? ''}}`);
  };

/** Prefers nodes with fewer untolerated PreferNoSchedule taints. */
export const softTaints: Score = ({ tolerations }, _snapshot, nodes) => {
  if (nodes.every((node) => node.softTaints.length === 0)) return undefined;
  const counts = nodes.map(
    (node) => node.softTaints.filter((taint) => untolerated(tolerations, [taint])).length,
  );
  const max = Math.max(...counts);
  return max === 0 ? undefined : counts.map((count) => 100 - (100 * count) / max);
};
