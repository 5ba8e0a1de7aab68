// A handler, a promise and an entry effect can run again, so a client in one may only read, or write with a request ID.
import { defineHandlers, defineKind, invocationOf, serve, withRetry } from 'troupe/actors';
import { createMachine, fromCallback, fromPromise } from 'xstate';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

type Body = (shop: any, scope: any) => unknown;

async function start(body: Body) {
  const Wallet: any = defineHandlers({
    kind: 'Wallet',
    state: { cents: 0 },
    queries: { cents: ({ state }) => state.cents },
    mutations: { credit: ({ state }, cents: number) => (state.cents += cents) },
  });
  const src = fromCallback(({ sendBack }) => void wallet.credit(100).then(() => sendBack({ type: 'done' })));
  const crediting = { invoke: { src }, on: { done: 'credited' } };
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

describe('in a machine', () => {
  type Work = (wallet: any, self?: any) => Promise<unknown>;

  /** Resolves to the balance, and to the messages of the errors. */
  async function run(sort: 'promise' | 'entry', work: Work) {
    const Wallet: any = defineHandlers({
      kind: 'Wallet',
      state: { cents: 0 },
      mutations: { credit: ({ state }, cents: number) => (state.cents += cents) },
    });
    const pay = withRetry(
      fromPromise(({ self }) => work(wallet, self)),
      { attempts: 3, backOffMs: 1 },
    );
    const paying = {
      promise: { invoke: { id: 'pay', src: pay, onError: 'idle' } },
      entry: { entry: 'pay' },
    }[sort];
    const Order: any = defineKind({
      kind: 'Order',
      machine: createMachine({ initial: 'idle', states: { idle: { on: { go: 'paying' } }, paying } } as any),
      effects: sort === 'promise' ? {} : { pay: async () => void (await work(wallet)) },
    } as any);
    const errors = new Set<string>();
    const onError = (error: any) => errors.add(error.message);
    await using app = await serve({ kinds: [Wallet, Order], time: 'virtual', logger, onError });
    const wallet = Wallet.of(app, 'w');
    await (app.actor(Order, 'o') as any).send({ type: 'go' });
    await app.advance('1s');
    return [await wallet.credit(0), ...errors];
  }

  const credit: Work = (wallet) => Promise.resolve().then(() => wallet.credit(100));

  test.each([
    ['promise', 'the invocation "pay" can run again, and would then send "credit" again; use askActor'],
    ['entry', 'the effect "pay" can run again, and would then send "credit" again; use its scope.send'],
  ] as const)('the write of a %s without a request ID is refused', async (sort, text) => {
    expect(await run(sort, credit)).toEqual([0, expect.stringContaining(text)]);
  });

  test('a write with a request ID is applied once in three attempts', async () => {
    const work: Work = async (wallet, self) => {
      await wallet.credit(100, { requestId: invocationOf(self).key });
      throw new Error('db down');
    };
    expect(await run('promise', work)).toEqual([100, 'db down']);
  });

  test.each(['promise', 'entry'] as const)('what a %s has started can write after its end', async (sort) => {
    const later = async (wallet: any) => {
      for (let turn = 0; turn < 50; turn += 1) await undefined;
      await wallet.credit(100);
    };
    expect(await run(sort, async (wallet) => void later(wallet))).toEqual([100]);
  });
});
