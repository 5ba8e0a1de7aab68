import { defer, defineKind, invocationOf, withRetry } from 'troupe/actors';
import type { ExploredApp } from 'troupe/lab';
import { assign, fromPromise, setup } from 'xstate';

export const SUBSCRIPTION_BUGS = [
  'key-per-attempt',
  'change-restarts-bill',
  'renamed-plan',
  'period-reset',
] as const;
type Bug = (typeof SUBSCRIPTION_BUGS)[number];
type Invoice = { account: string; period: number; cents: number };
type Account = { id: string; plan: string; period: number };
type Event = { type: 'subscribe'; seats: number } | { type: 'change'; seats: number } | { type: 'cancel' };
const DAY = 86_400_000;

function kindOf(bug: Bug | undefined, largePlan: string, invoices: Map<string, Invoice>) {
  const plans: Record<string, { cents: number }> = { solo: { cents: 500 }, [largePlan]: { cents: 2_000 } };
  if (bug !== 'renamed-plan') Object.assign(plans, { team: { cents: 2_000 }, business: { cents: 2_000 } });
  const bill = fromPromise<void, Invoice>(async ({ input, self }) => {
    const { key, attempt } = invocationOf(self);
    invoices.set(bug === 'key-per-attempt' ? `${key}-${attempt}` : key, input);
  });
  const machine = setup({
    types: {} as { context: Account; events: Event },
    actors: { bill: withRetry(bill) },
    actions: {
      choosePlan: assign({ plan: ({ event }) => ('seats' in event && event.seats > 1 ? largePlan : 'solo') }),
      nextPeriod: assign({ period: ({ context }) => context.period + 1 }),
      firstPeriod: assign({ period: ({ context }) => (bug === 'period-reset' ? 1 : context.period + 1) }),
    },
  }).createMachine({
    context: ({ self }) => ({ id: self.id, plan: 'solo', period: 0 }),
    initial: 'none',
    states: {
      none: { on: { subscribe: { target: 'trial', actions: 'choosePlan' } } },
      trial: {
        after: { [14 * DAY]: { target: 'billing', actions: 'firstPeriod' } },
        on: { change: { actions: 'choosePlan' }, cancel: 'ended' },
      },
      billing: {
        invoke: {
          src: 'bill',
          input: ({ context: { id, period, plan } }) => ({
            account: id,
            period,
            cents: (plans[plan] as { cents: number }).cents,
          }),
          onDone: 'active',
          onError: 'ended',
        },
        on: {
          cancel: { actions: defer() },
          change:
            bug === 'change-restarts-bill'
              ? { target: 'billing', reenter: true, actions: 'choosePlan' }
              : { actions: defer() },
        },
      },
      active: {
        after: { [30 * DAY]: { target: 'billing', actions: 'nextPeriod' } },
        on: { change: { actions: 'choosePlan' }, cancel: 'ended' },
      },
      ended: { on: { subscribe: { target: 'billing', actions: ['choosePlan', 'firstPeriod'] } } },
    },
  });
  return defineKind({ kind: 'Subscription', machine });
}

/** Monthly invoices after a trial. The new release renames the plan `team` to `business`. */
export function subscriptions(bug?: Bug): ExploredApp {
  const invoices = new Map<string, Invoice>();
  return {
    kinds: [kindOf(bug, 'business', invoices)],
    from: [kindOf(undefined, 'team', invoices)],
    events: {
      Subscription: [
        ...['subscribe', 'change'].flatMap((type) => [1, 5].map((seats) => ({ type, seats }))),
        { type: 'cancel' },
      ],
    },
    always() {
      const periods = new Set([...invoices.values()].map(({ account, period }) => `${account}/${period}`));
      return periods.size === invoices.size || 'a period has two invoices';
    },
  };
}
