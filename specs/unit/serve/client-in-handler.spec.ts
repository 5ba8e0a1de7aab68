// A handler can run several times for one call, so a client inside it may only read, or write with a request ID.
import { defineHandlers, defineKind, serve } from 'troupe/actors';
import { createMachine, fromPromise } from 'xstate';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

type Body = (shop: any, scope: any) => unknown;

async function start(body: Body) {
  const Wallet: any = defineHandlers({
    kind: 'Wallet',
    state: { cents: 0 },
    queries: { cents: ({ state }) => state.cents },
    mutations: { credit: ({ state }, cents: number) => (state.cents += cents) },
  });
  const crediting = { invoke: { src: fromPromise(() => wallet.credit(100)), onDone: 'credited' } };
  const Bonus: any = defineKind({
    kind: 'Bonus',
    machine: createMachine({
      initial: 'idle',
      states: { idle: { on: { grant: 'crediting' } }, crediting, credited: {} },
    }),
    replies: { peek: () => 'seen' },
  } as any);
  const Order: any = defineHandlers({
    kind: 'Order',
    state: {},
    retry: { attempts: 3, backOffMs: 1 },
    handlers: { pay: async (scope) => body(shop, scope) },
  });
  const app = await serve({ kinds: [Wallet, Bonus, Order], time: 'virtual', logger });
  const [wallet, bonus]: any[] = [Wallet.of(app, 'w'), app.actor(Bonus, 'b')];
  const pay = () => Order.of(app, 'o').pay();
  const shop = { wallet, bonus, Bonus, pay, [Symbol.asyncDispose]: () => app.close() };
  return shop;
}

test.each<[string, Body]>([
  ['credit', ({ wallet }) => wallet.cents().then(() => wallet.credit(100))],
  ['grant', ({ bonus }) => bonus.send({ type: 'grant' })],
  ['grant', ({ bonus }) => bonus.ask({ type: 'grant' })],
])('"%s" without a request ID is refused', async (type, body) => {
  await using shop = await start(body);
  await expect(shop.pay()).rejects.toThrow(
    `the handler "pay" can run again, and would then send "${type}" again; use its call(Kind, id)`,
  );
  expect(await shop.wallet.cents()).toBe(0);
});

test('a write with a request ID is applied once in three attempts, and queries need none', async () => {
  await using shop = await start(async ({ wallet, bonus }, { key, attempt }) => {
    await wallet.credit(100, { requestId: key });
    await bonus.send({ type: 'other' }, { requestId: key });
    if (attempt < 3) throw new Error('db down');
    return [await wallet.cents(), await bonus.ask({ type: 'peek' })];
  });
  expect(await shop.pay()).toEqual([100, 'seen']);
});

test('an actor that a handler has woken can use a client', async () => {
  await using shop = await start(async ({ Bonus, bonus }, { call }) => {
    await call(Bonus, 'b').grant();
    await bonus.until(({ status }: any) => status.phase === 'credited');
  });
  await shop.pay();
  expect(await shop.wallet.cents()).toBe(100);
});

test('what a handler has started can use a client after its end', async () => {
  let release = () => {};
  let credited: Promise<number> | undefined;
  await using shop = await start(({ wallet }) => {
    credited = new Promise<void>((resolve) => (release = resolve)).then(() => wallet.credit(100));
  });
  await shop.pay();
  release();
  expect(await credited).toBe(100);
});
