// Orders that each send one event to a stock actor in another service, with counts of what that costs.
import { assign, createMachine, sendTo } from 'xstate';
import { outcomesAtRevision } from '../../actors/runtime/index.ts';
import { actorOf, defineKind } from '../../index.ts';
import { recordAt, startKinds } from './user-kinds.ts';

export const STOCK = 'stocks_actors_troupe_dev.default.main';

export const Stock = defineKind({
  kind: 'Stock',
  machine: createMachine({
    context: { taken: 0 },
    on: { take: { actions: assign({ taken: ({ context }) => context.taken + 1 }) } },
  }),
});

const take = sendTo(() => actorOf(Stock, 'main'), { type: 'take' });
const Order = defineKind({
  kind: 'Order',
  machine: createMachine({
    on: {
      place: { actions: take },
      // All orders of one instant send together, whatever limits their clients have.
      schedule: {
        actions: sendTo(
          () => actorOf(Stock, 'main'),
          { type: 'take' },
          { delay: ({ event }: any) => event.ms },
        ),
      },
    },
  }),
});

export async function startShop() {
  const kinds = await startKinds(Order);
  const { world, run, api, serve } = kinds;
  const stocks = await serve('stocks', [Stock]);
  /** Counts from now on. Each client's round trip to NATS takes this long, and a message crosses two links. */
  const measure = (roundTripMs: number) => {
    const counts = { requests: 0, reads: 0, commits: 0 };
    world.network.faults = {
      onMessage(_from, _to, subject) {
        if (subject.includes('.mail.') && subject.endsWith(STOCK)) counts.requests += 1;
        return { delayMs: roundTripMs };
      },
      onRead(_client, _bucket, key) {
        if (key.startsWith('orders_')) counts.reads += 1;
        return { delayMs: roundTripMs };
      },
      onWrite(_client, _bucket, key) {
        if (/^(orders|stocks)_\w+\.default\./.test(key)) counts.commits += 1;
        return { delayMs: roundTripMs / 2, replyDelayMs: roundTripMs / 2 };
      },
    };
    return counts;
  };
  const stored = async () => {
    const { outcomes } = (await recordAt(world, STOCK))!.actor;
    const senders = outcomesAtRevision(outcomes, Number.MAX_SAFE_INTEGER)?.deliveries?.senders;
    const { taken } = (await run(api.actor(Stock, 'main').get())).status.context;
    return { taken, entries: Object.keys(senders ?? {}).length };
  };
  return { ...kinds, stocks, measure, stored, order: (index: number) => api.actor(Order, `o${index}`) };
}
