// State machine of a PodDisruptionBudget. It stores pod counts and grants evictions one at a time. Each grant is a
// separate commit, so two concurrent requests never both get the last allowed disruption. Pure.

import { assign, enqueueActions, setup } from 'xstate';
import { sameJson } from '../../../schemas/json.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { effect } from '../../machines/index.ts';
import { eventOf, kernelEffect } from '../../resources/index.ts';
import {
  type BudgetContext,
  budgetTotals,
  decideEviction,
  EVICTION_GRANT_TTL_MS,
  stillDisrupted,
  writtenGrants,
} from './budget.ts';
import type { BudgetEvent } from './events.ts';

/** Adds the transition time to a context change that alters whether disruptions are allowed. */
function withTransitionTime(
  before: BudgetContext,
  change: Partial<BudgetContext>,
  at: number,
): Partial<BudgetContext> {
  const wasAllowed = budgetTotals(before).disruptionsAllowed > 0;
  const isAllowed = budgetTotals({ ...before, ...change }).disruptionsAllowed > 0;
  return wasAllowed === isAllowed && before.lastTransitionAt !== undefined
    ? change
    : { ...change, lastTransitionAt: at };
}

export const budgetMachine = setup({
  types: { context: {} as BudgetContext, events: {} as BudgetEvent, tags: {} as 'settled' },
  actions: {
    note: effect<{ type: string; reason: string; message: string }>(),
    warnCountFailed: enqueueActions(({ context, event, enqueue }) => {
      const { error } = eventOf(event, 'budget.counted').podCount;
      if (error === '' || error === context.podCount?.error) return;
      const message = `Failed to calculate the number of expected pods: ${error}`;
      const reason = 'CalculateExpectedPodCountFailed';
      enqueue(kernelEffect({ type: 'note', params: { type: 'Warning', reason, message } }));
    }),
    count: assign(({ context, event }) => {
      const { podCount } = eventOf(event, 'budget.counted');
      const disrupted = stillDisrupted(context.disrupted, podCount, event.at);
      return withTransitionTime(context, { podCount, disrupted }, event.at);
    }),
    grant: assign(({ context, event }) => {
      const { pod, uid } = eventOf(event, 'budget.claim');
      const disrupted = { ...context.disrupted, [pod]: { uid, at: event.at } };
      return withTransitionTime(context, { disrupted }, event.at);
    }),
    storeWrittenGrants: assign(({ context, event }) =>
      withTransitionTime(context, { disrupted: writtenGrants(context, event.at) }, event.at),
    ),
    /** Sets a timer for the expiry of the oldest unused grant. */
    scheduleGrantExpiry: enqueueActions(({ context, event, enqueue }) => {
      const times = Object.values(context.disrupted).map(({ at }) => at);
      enqueue.cancel('disruption.expired');
      if (times.length === 0) return;
      const delay = Math.max(0, Math.min(...times) + EVICTION_GRANT_TTL_MS - event.at);
      enqueue.raise({ type: 'disruption.expired', at: event.at }, { id: 'disruption.expired', delay });
    }),
    expire: enqueueActions(({ context, event, enqueue }) => {
      const { namespace, name } = context.object.metadata;
      const left = stillDisrupted(context.disrupted, context.podCount ?? { activePods: {} }, event.at);
      for (const pod of Object.keys(context.disrupted)) {
        if (Object.hasOwn(left, pod)) continue;
        const message = `Pod ${pod} was expected by PDB ${namespace}/${name} to be deleted but it wasn't`;
        enqueue(kernelEffect({ type: 'note', params: { type: 'Warning', reason: 'NotDeleted', message } }));
      }
      enqueue.assign(withTransitionTime(context, { disrupted: left }, event.at));
    }),
  },
  guards: {
    /** Ignores unchanged counts, and counts from an older view revision, which may still include deleted pods. */
    isNewerCount: ({ context, event }) => {
      const { podCount } = eventOf(event, 'budget.counted');
      const { revision = -1, ...before } = context.podCount ?? {};
      const { revision: newer, ...now } = podCount;
      return newer > revision && !sameJson(now, before);
    },
    isGranted: ({ context, event }) => {
      const verdict = decideEviction(eventOf(event, 'budget.claim'), context);
      return verdict.granted && verdict.consumesBudget;
    },
  },
}).createMachine({
  id: 'poddisruptionbudget',
  context: { object: {} as KubeObject, disrupted: {} },
  initial: 'present',
  states: {
    present: {
      tags: 'settled',
      on: {
        'budget.counted': {
          guard: 'isNewerCount',
          actions: ['warnCountFailed', 'count', 'scheduleGrantExpiry'],
        },
        'budget.claim': { guard: 'isGranted', actions: ['grant', 'scheduleGrantExpiry'] },
        'object.statusChanged': { actions: ['storeWrittenGrants', 'scheduleGrantExpiry'] },
        'disruption.expired': { actions: ['expire', 'scheduleGrantExpiry'] },
        'object.deleted': 'gone',
      },
    },
    gone: { type: 'final' },
  },
});
