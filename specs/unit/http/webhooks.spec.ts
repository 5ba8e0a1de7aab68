// A webhook that repeats its event after a passing fault has it applied once, under default options.
import { defineHandlers, serve } from 'troupe/actors';
import { unchecked } from '../../support/unchecked-inputs.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

async function start(options = {}) {
  const database = { isDown: true };
  const credit = ({ state }: any, cents: number) => {
    if (database.isDown) throw new Error('db down');
    state.cents += cents;
  };
  const Wallet: any = defineHandlers({
    kind: 'Wallet',
    state: { cents: 0 },
    inputs: unchecked('cents', 'mutation', 'fee', 'handler', 'saga'),
    queries: { cents: ({ state }) => state.cents },
    mutations: { mutation: credit, fee: ({ state }) => ++state.cents },
    handlers: {
      handler: async (scope, cents: number) => credit(scope, cents),
      async saga(scope: any, cents: number) {
        await scope.call(Wallet, 'fees').fee();
        credit(scope, cents);
      },
    },
    ...options,
  });
  const app = await serve({ kinds: [Wallet], time: 'virtual', logger });
  const handler = app.handler({ authorize: () => true });
  const post = (route: string, type: string) =>
    handler(
      new Request(`http://shop/actors/wallets/w/${route}`, {
        method: 'POST',
        body: JSON.stringify({ type, input: 100 }),
        headers: { 'content-type': 'application/json', 'idempotency-key': 'evt_1' },
      }),
    );
  /** Posts once during the fault, and twice after it. */
  async function deliver(route: string, type: string, pause = '1h') {
    const statuses = [];
    for (const _ of [1, 2, 3]) {
      statuses.push((await post(route, type)).status);
      await app.advance(pause);
      database.isDown = false;
    }
    return statuses;
  }
  const cents = (id = 'w') => Wallet.of(app, id).cents();
  return { app, Wallet, database, post, deliver, cents, [Symbol.asyncDispose]: () => app.close() };
}

test.each([
  ['handler', '1h', 0],
  ['handler', '5s', 0],
  ['mutation', '1h', 0],
  ['saga', '1h', 1],
])('a repeated ask of a %s after %s is applied once', async (type, pause, fees) => {
  await using shop = await start();
  expect(await shop.deliver('ask', type, pause)).toEqual([422, 200, 200]);
  expect([await shop.cents(), await shop.cents('fees')]).toEqual([100, fees]);
  expect(await shop.app.failures(shop.Wallet)).toEqual([]);
});

test('a send that became a dead letter is applied only by its retry', async () => {
  await using shop = await start();
  expect(await shop.deliver('send', 'handler')).toEqual([200, 200, 200]);
  expect(await shop.cents()).toBe(0);
  await shop.app.actor(shop.Wallet, 'w').retry();
  await shop.deliver('send', 'handler');
  expect(await shop.cents()).toBe(100);
});

test('without reruns, a repeat gets the first exception', async () => {
  await using shop = await start({ requestIds: { rerunFailed: false } });
  expect(await shop.deliver('ask', 'handler')).toEqual([422, 422, 422]);
});

test.each(['handler', 'mutation'])('a late copy with a generated key does not run a %s', async (type) => {
  await using shop = await start();
  const call = () => shop.Wallet.of(shop.app, 'w')[type](100, { requestId: 'page', isIdGenerated: true });
  await expect(call()).rejects.toThrow('db down');
  shop.database.isDown = false;
  await expect(call()).rejects.toThrow('db down');
  expect(await shop.cents()).toBe(0);
});

test('the error does not call a handler a machine', async () => {
  await using shop = await start();
  expect(await (await shop.post('ask', 'handler')).json()).toMatchObject({
    message: "the code of a user's actor threw an exception; the request was not applied",
  });
});
