// Defines the PodDisruptionBudget kind from its machine, events and status.
//
// `budget.claim` requests an eviction.

import { disruptionBudgetKind } from '../../../schemas/disruption-budget.ts';
import { stateOf } from '../../machines/index.ts';
import { defineKind } from '../../resources/index.ts';
import { budgetStatus, decideEviction } from './budget.ts';
import { BudgetEvent, type DisruptionReply } from './events.ts';
import { budgetMachine } from './machine.ts';
import { observePods, WATCHES } from './observe.ts';

export const PodDisruptionBudget = defineKind({
  schema: disruptionBudgetKind,
  machine: budgetMachine,
  events: BudgetEvent,
  watches: WATCHES,
  observe: observePods,
  firstVersion: 2,
  status: budgetStatus,
  // The reply is computed from the record before the event, as the machine's decision was.
  reply: (event, record) => {
    if (event.type !== 'budget.claim') return undefined;
    const { consumesBudget: _consumesBudget, ...answer } = decideEviction(event, stateOf(record).context);
    return answer satisfies DisruptionReply;
  },
});
