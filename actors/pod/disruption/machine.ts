// The decisions of a disruption budget: it takes in how many pods there are, and grants them to leave one by one. Each
// grant is a commit of its own, so that two who ask at the same time never both get the last one. It never touches the
// world.

import { assign, enqueueActions, setup } from 'xstate';
import type { KubeObject } from '../../../schemas/object.ts';
import { sameJson } from '../../../schemas/same-json.ts';
import { effect, eventOf, kernelEffect } from '../../kernel/registry/machine-types.ts';
import { type BudgetContext, DISRUPTION_MS, stillDisrupted, sumsOf, verdictOn } from './budget.ts';
import type { BudgetEvent } from './events.ts';

/** The context after a change, with the time at which disruptions became possible or impossible. */
function turned(before: BudgetContext, change: Partial<BudgetContext>, at: number): Partial<BudgetContext> {
  const was = sumsOf(before).disruptionsAllowed > 0;
  const is = sumsOf({ ...before, ...change }).disruptionsAllowed > 0;
  return was === is && before.turnedAt !== undefined ? change : { ...change, turnedAt: at };
}

export const budgetMachine = setup({
  types: { context: {} as BudgetContext, events: {} as BudgetEvent, tags: {} as 'settled' },
  actions: {
    note: effect<{ type: string; reason: string; message: string }>(),
    tellFault: enqueueActions(({ context, event, enqueue }) => {
      const { fault } = eventOf(event, 'budget.counted').counted;
      if (fault === '' || fault === context.counted?.fault) return;
      const message = `Failed to calculate the number of expected pods: ${fault}`;
      const reason = 'CalculateExpectedPodCountFailed';
      enqueue(kernelEffect({ type: 'note', params: { type: 'Warning', reason, message } }));
    }),
    count: assign(({ context, event }) => {
      const { counted } = eventOf(event, 'budget.counted');
      const disrupted = stillDisrupted(context.disrupted, counted, event.at);
      return turned(context, { counted, disrupted }, event.at);
    }),
    grant: assign(({ context, event }) => {
      const { pod, uid } = eventOf(event, 'budget.claim');
      const disrupted = { ...context.disrupted, [pod]: { uid, at: event.at } };
      return turned(context, { disrupted }, event.at);
    }),
    /** The next grant that nobody makes use of lapses then. */
    watchGrants: enqueueActions(({ context, event, enqueue }) => {
      const times = Object.values(context.disrupted).map(({ at }) => at);
      enqueue.cancel('disruption.expired');
      if (times.length === 0) return;
      const delay = Math.max(0, Math.min(...times) + DISRUPTION_MS - event.at);
      enqueue.raise({ type: 'disruption.expired', at: event.at }, { id: 'disruption.expired', delay });
    }),
    expire: enqueueActions(({ context, event, enqueue }) => {
      const { namespace, name } = context.object.metadata;
      const left = stillDisrupted(context.disrupted, context.counted ?? { present: {} }, event.at);
      for (const pod of Object.keys(context.disrupted)) {
        if (Object.hasOwn(left, pod)) continue;
        const message = `Pod ${pod} was expected by PDB ${namespace}/${name} to be deleted but it wasn't`;
        enqueue(kernelEffect({ type: 'note', params: { type: 'Warning', reason: 'NotDeleted', message } }));
      }
      enqueue.assign(turned(context, { disrupted: left }, event.at));
    }),
  },
  guards: {
    /** What a view that is behind the one before shows is not news: it may show again who has left. */
    isNews: ({ context, event }) => {
      const { counted } = eventOf(event, 'budget.counted');
      const { revision = -1, ...before } = context.counted ?? {};
      const { revision: newer, ...now } = counted;
      return newer > revision && !sameJson(now, before);
    },
    isGranted: ({ context, event }) => {
      const verdict = verdictOn(eventOf(event, 'budget.claim'), context);
      return verdict.granted && !verdict.free;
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
        'budget.counted': { guard: 'isNews', actions: ['tellFault', 'count', 'watchGrants'] },
        'budget.claim': { guard: 'isGranted', actions: ['grant', 'watchGrants'] },
        'disruption.expired': { actions: ['expire', 'watchGrants'] },
        'object.deleted': 'gone',
      },
    },
    gone: { type: 'final' },
  },
});
