// Defines the PodDisruptionBudget kind from its machine, events and status.

import { disruptionBudgetKind } from '../../../schemas/disruption-budget.ts';
import { defineKind } from '../../kernel/registry/define-kind.ts';
import { stateOf } from '../../kernel/store/record.ts';
import { type BudgetContext, budgetStatus, verdictOn } from './budget.ts';
import { observePods, WATCHES } from './budgets.ts';
import { type BudgetClaim, BudgetEvent, type ClaimAnswer } from './events.ts';
import { budgetMachine } from './machine.ts';

export const PodDisruptionBudget = defineKind({
  schema: disruptionBudgetKind,
  machine: budgetMachine,
  events: BudgetEvent,
  watches: WATCHES,
  observe: observePods,
  status: budgetStatus,
  // The reply is computed from the record before the event, as the machine's decision was.
  answer: (event, record) => {
    if (event.type !== 'budget.claim') return undefined;
    const { free: _free, ...answer } = verdictOn(
      event as BudgetClaim,
      stateOf(record).context as BudgetContext,
    );
    return answer satisfies ClaimAnswer;
  },
});
