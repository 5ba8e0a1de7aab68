// COMPAT(0.3.0): the names that the context fields of Pods and PodDisruptionBudgets had in earlier record versions.
import { renameFields } from '../runtime/index.ts';
import type { PodContext } from './context.ts';
import type { BudgetContext } from './disruption/budget.ts';

export const podFields = renameFields<PodContext>({
  foreign: 'clientConditions',
  counted: 'counterNode',
  pinned: 'hasUserNodeName',
  unplaced: 'schedulingFailure',
  unplacedAt: 'schedulingFailedAt',
  asked: 'nodeRefusals',
  helpedBy: 'queueingHints',
});

export const budgetFields = renameFields<BudgetContext>({
  counted: { to: 'podCount', fields: { present: 'activePods', fault: 'error' } },
  turnedAt: 'lastTransitionAt',
});
