// A small shop for the specs of `explore`, with bugs that can be planted one at a time.
import { strict as assert } from 'node:assert';
import { assign, fromPromise, sendTo, setup } from 'xstate';
import { z } from 'zod';
import {
  type Exploration,
  type ExploredApp,
  ExploreError,
  type ExploreTools,
  explore,
} from '../../../lab/index.ts';
import {
  actorOf,
  askActor,
  defer,
  defineHandlers,
  defineKind,
  invocationOf,
  withRetry,
} from '../../../library/actors/index.ts';

/** The check that finds each. */
export const SHOP_BUGS = {
  'charge without a key': 'repeated-work',
  'retry by entering again': 'repeated-work',
  'handler without a key': 'repeated-work',
  'no onError': 'stopped',
  'cancel during the charge': 'atRest',
  'timeout during the charge': 'atRest',
  'stock kept after a decline': 'atRest',
  'giving up': 'atRest',
  'oversold by one': 'always',
  'no upgrade': 'deploy',
} as const;
export type ShopBug = keyof typeof SHOP_BUGS;

function kindsOf(charge: (who: string, key?: string) => Promise<void>, bug?: ShopBug, isEarlier = false) {
  const count = z.number().int().min(1).max(4);
  const Stock = defineHandlers({
    kind: 'Stock',
    state: { left: 3, total: 3 },
    inputs: { take: count, giveBack: count, buy: count },
    handlers: {
      async take({ state }, items) {
        if (items > state.left + (bug === 'oversold by one' ? 1 : 0)) throw new Error('sold out');
        state.left -= items;
      },
      async giveBack({ state }, items) {
        state.left += items;
      },
      async buy(scope, items) {
        await charge('shop', bug === 'handler without a key' ? undefined : scope.key);
        scope.state.left += items;
        scope.state.total += items;
      },
    },
  });
  const pay = fromPromise(({ input, self }: any) =>
    charge(input, bug === 'charge without a key' ? undefined : invocationOf(self).key),
  );
  const itemsOf = ({ cart }: any) => (isEarlier ? cart : cart.lines[0]);
  const cartOf = (items: number) => (isEarlier ? items : { lines: [items] });
  const failed = {
    'retry by entering again': { target: 'charging', reenter: true },
    'stock kept after a decline': 'rejected',
  };
  const policy = {
    attempts: bug === 'giving up' ? 3 : Infinity,
    retryIf: (error: any) => error.message !== 'declined',
  };
  const actors = {
    take: askActor(Stock),
    charge: bug === 'retry by entering again' ? pay : withRetry(pay, policy),
  };
  const machine = setup({ actors }).createMachine({
    context: { cart: cartOf(0) },
    initial: 'new',
    states: {
      new: {
        on: {
          place: { target: 'reserving', actions: assign({ cart: ({ event }: any) => cartOf(event.items) }) },
        },
      },
      reserving: {
        invoke: {
          src: 'take',
          input: ({ context }: any) => ({
            id: 'a',
            event: { type: 'take', input: itemsOf(context) },
            timeoutMs: null,
          }),
          onDone: 'held',
          onError: 'rejected',
        },
      },
      held: {
        after: { 600000: 'cancelled' },
        on: { pay: 'charging', ...(bug !== 'no upgrade' && { cancel: 'cancelled' }) },
      },
      charging: {
        invoke: {
          src: 'charge',
          input: ({ self }: any) => self.id,
          onDone: 'paid',
          onError: bug === 'no onError' ? undefined : (failed[bug as keyof typeof failed] ?? 'cancelled'),
        },
        after: bug === 'timeout during the charge' ? { 20000: 'cancelled' } : {},
        on: { cancel: bug === 'cancel during the charge' ? 'cancelled' : { actions: defer() } },
      },
      cancelled: {
        entry: sendTo(
          () => actorOf(Stock, 'a'),
          ({ context }: any) => ({ type: 'giveBack', input: itemsOf(context) }),
        ),
      },
      paid: {},
      rejected: {},
    },
  } as any);
  const withCart = (change: (cart: any) => unknown) => (record: any) => ({
    ...record,
    actor: { ...record.actor, context: { cart: change(record.actor.context.cart) } },
  });
  const Order = defineKind({
    kind: 'Order',
    machine,
    events: z.union([
      z.object({ type: z.literal('place'), items: count }),
      z.object({ type: z.enum(['pay', 'cancel']) }),
    ]),
    upgrades:
      isEarlier || bug === 'no upgrade'
        ? []
        : [{ name: 'cart', up: withCart(cartOf), down: withCart((cart) => cart.lines[0]) }],
  });
  return [Order, Stock];
}

export const shop =
  (bug?: ShopBug, deploys = bug === 'no upgrade') =>
  ({ sometimes }: ExploreTools): ExploredApp => {
    const charges = new Map<unknown, string>();
    const charge = async (who: string, key: unknown = charges.size) => {
      if (!charges.has(key) && sometimes('the card is declined')) throw new Error('declined');
      charges.set(key, who);
    };
    const kinds = {
      events: bug && { Order: ['place', 'pay', 'cancel'], Stock: ['buy'] },
      kinds: kindsOf(charge, bug),
      from: deploys ? kindsOf(charge, bug, true) : undefined,
    };
    if (bug && !['always', 'atRest'].includes(SHOP_BUGS[bug])) return kinds;
    return {
      ...kinds,
      always: ({ actors }) => actors<{ left: number }>('Stock').every(({ context }) => context.left >= 0),
      atRest({ actors }) {
        const paid = actors<any>('Order').filter(({ value }) => value === 'paid');
        assert.deepEqual(
          [...charges.values()].filter((who) => who !== 'shop').sort(),
          paid.map(({ id }) => id).sort(),
        );
        const { left = 0, total = 0 } = actors<any>('Stock').find(({ id }) => id === 'a')?.context ?? {};
        assert.equal(
          total - left,
          paid.reduce((sum, { context }) => sum + context.cart.lines[0], 0),
        );
      },
    };
  };

export async function failedReport(...[app, options]: Parameters<typeof explore>) {
  const outcome = await explore(app, { maxFailures: 1, ...options }).catch((error) => error);
  if (outcome instanceof ExploreError) return outcome.report as Required<Exploration>;
  throw outcome.passed ? new Error(`nothing was found:\n${outcome.summary}`) : outcome;
}
