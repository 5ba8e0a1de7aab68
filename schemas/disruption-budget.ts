// The PodDisruptionBudget kind, policy/v1, which limits how many of the selected pods can be evicted at a time.

import type * as t from 'io-ts';
import { BUDGET_COLUMNS } from './columns/core.ts';
import type { Findings } from './findings.ts';
import { checkAtMost100Percent, checkIntOrPercent } from './int-or-percent.ts';
import type { Kind } from './kind.ts';
import { meta } from './meta.ts';
import { type KubeObject, objectOf } from './object.ts';
import { labelSelector } from './references.ts';
import { choice, int32, int64, intOrString, text, time } from './scalars.ts';
import { checkLabelSelector } from './selector.ts';
import { list, map, struct } from './shape.ts';

export const budgetSpec = struct(
  'PodDisruptionBudgetSpec',
  {},
  {
    maxUnavailable: meta(intOrString, 'Maximum unavailable pods: a number, or a percentage such as 25%.'),
    minAvailable: meta(intOrString, 'Minimum available pods: a number, or a percentage such as 75%.'),
    selector: meta(labelSelector, {
      description: 'Selects the pods; {} selects all in the namespace, absent selects none.',
      patchStrategy: 'replace',
    }),
    unhealthyPodEvictionPolicy: meta(choice('IfHealthyBudget', 'AlwaysAllow'), {
      description: 'Whether unready pods may be evicted while the budget is not met.',
      default: 'IfHealthyBudget',
    }),
  },
);

const condition = struct(
  'Condition',
  { type: text, status: choice('True', 'False', 'Unknown') },
  { lastTransitionTime: time, message: text, observedGeneration: int64, reason: text },
);

export const budgetStatus = struct(
  'PodDisruptionBudgetStatus',
  {},
  {
    conditions: meta(list(condition), { listType: 'map', mergeKey: 'type' }),
    currentHealthy: meta(int32, 'Current number of healthy pods.'),
    desiredHealthy: meta(int32, 'Minimum number of healthy pods.'),
    disruptedPods: meta(map(time), 'Pods whose eviction was granted but has not begun, with the time.'),
    disruptionsAllowed: meta(int32, 'Number of evictions currently allowed.'),
    expectedPods: meta(int32, 'Number of pods that the budget counts.'),
    observedGeneration: int64,
  },
);

export type BudgetSpec = t.TypeOf<typeof budgetSpec>;
export type BudgetStatus = t.TypeOf<typeof budgetStatus>;
export type DisruptionBudget = KubeObject<BudgetSpec, BudgetStatus>;

export const disruptionBudgetKind: Kind<'poddisruptionbudgets', DisruptionBudget> = {
  kind: 'PodDisruptionBudget',
  apiVersion: 'policy/v1',
  plural: 'poddisruptionbudgets',
  singular: 'poddisruptionbudget',
  shortNames: ['pdb'],
  namespaced: true,
  categories: [],
  columns: BUDGET_COLUMNS,
  codec: meta(
    objectOf('PodDisruptionBudget', 'policy/v1', budgetSpec, budgetStatus),
    'Limits how many of the selected pods can be evicted at a time.',
  ),
  rules: checkBudget,
};

function checkBudget({ spec = {} }: DisruptionBudget, findings: Findings): void {
  const { minAvailable, maxUnavailable, selector } = spec;
  if (minAvailable !== undefined && maxUnavailable !== undefined) {
    findings.invalid('spec', spec, 'minAvailable and maxUnavailable cannot be both set');
  }
  for (const [field, amount] of Object.entries({ minAvailable, maxUnavailable })) {
    checkIntOrPercent(amount, `spec.${field}`, findings);
    checkAtMost100Percent(amount, `spec.${field}`, findings);
  }
  checkLabelSelector(selector, 'spec.selector', findings);
}
