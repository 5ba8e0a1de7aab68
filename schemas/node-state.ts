// Reads a Node's taints and readiness.

import { findCondition } from './conditions.ts';
import type { KubeObject } from './object.ts';
import type { Taint } from './pod/affinity.ts';

export interface NodeConditionState {
  readonly type: string;
  readonly status: string;
}

export interface NodeTaintSpec {
  readonly taints?: readonly Taint[];
  readonly unschedulable?: boolean;
}

export function taintsIn({ spec }: Pick<KubeObject, 'spec'>): readonly Taint[] {
  return (spec as NodeTaintSpec | undefined)?.taints ?? [];
}

/** Those that drive pods away. */
export function expelling(taints: readonly Taint[]): Taint[] {
  return taints.filter(({ effect }) => effect === 'NoExecute');
}

/** `True`, `False`, `Unknown`; a node that says nothing of it is not ready. */
export function readinessIn(conditions: readonly NodeConditionState[]): string {
  return findCondition(conditions, 'Ready')?.status ?? 'False';
}
