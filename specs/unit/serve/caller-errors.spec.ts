// The error of a call has the frames of its caller, and a timeout names the call.
import { askActor, defineHandlers, defineKind, serve, TroupeError } from 'troupe/actors';
import { createMachine } from 'xstate';
import { remoteActor } from '../../../browser/index.ts';
import { clientOf } from '../../../client/index.ts';
import { systemClock, systemRandom } from '../../../messaging/system/index.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';

const decline = (): void => {
  throw Object.assign(new RangeError('declined'), { bank: 'b1' });
};
const Order = defineHandlers({
  kind: 'Order',
  state: {},
  inputs: unchecked('total', 'add', 'cancel', 'place', 'hang'),
  queries: { total: decline },
  mutations: { add: decline, cancel: ({ refuse }) => refuse('shipped') },
  handlers: { place: async () => decline(), hang: () => new Promise<void>(() => {}) },
});
const Door = defineKind({
  kind: 'Door',
  machine: createMachine({ initial: 'shut', states: { shut: { on: { open: 'open' } }, open: {} } }),
});
const METHODS = ['total', 'add', 'cancel', 'place'] as const;
const logger = { debug() {}, info() {}, warn() {}, error() {} };

async function checkout(call: () => Promise<unknown>): Promise<any> {
  try {
    await call();
  } catch (error) {
    return error;
  }
}
const IN_CHECKOUT = /at (async )?checkout .*caller-errors\.spec/;

test.each([undefined, 'virtual'] as const)('with time %s, each way to call has its caller', async (time) => {
  await using app = await serve({ kinds: [Order, Door], time, logger });
  const handler = app.handler({ authorize: () => true });
  const fetch = (url: string, init: RequestInit) => handler(new Request(url, init));
  const remote = remoteActor<typeof Order>('http://localhost/actors/orders/o1', { fetch });
  const door = app.actor(Door, 'd');
  const calls = [
    ...METHODS.flatMap((type) => [
      () => Order.of(app, 'o1')[type](),
      () => Promise.all([Order.of(app, 'o1')[type]()]),
      () => app.actor(Order, 'o1').ask({ type } as never),
      () => remote.call[type](),
    ]),
    () => remote.send({} as never),
    () => remote.ask({ type: 'place' } as never, { until: 'lost' as never }),
    () => door.get(),
    () => door.delete(),
    () => door.pause(),
    () => door.retry(),
    () => door.why(),
    () => door.readLog(),
    () => door.patch({}),
    () => app.resource(Door).get('d'),
    () => door.send({ type: 'xstate.stop' }),
    () => door.ask({ type: 'kick' }),
    () => door.ask({ type: 'open' }, { until: 'shut' }),
    () => door.until(() => false, { withinMs: 1 }),
  ];
  for (const call of calls) expect(`${call}: ${(await checkout(call)).stack}`).toMatch(IN_CHECKOUT);
  const error = await checkout(() => Order.of(app, 'o1').place());
  expect(error).toMatchObject({ code: 'STEP_FAILED', message: 'declined', bank: 'b1' });
  expect(error.stack).toMatch(/^TroupeError: declined\n/);
});

test.each([undefined, 1])('with concurrency %s, a call in a handler has its caller', async (concurrency) => {
  const stacks: string[] = [];
  const Shop = defineHandlers({
    kind: 'Shop',
    state: {},
    concurrency,
    inputs: unchecked('buy'),
    handlers: {
      async buy({ call }): Promise<void> {
        // Neither is an unhandled rejection.
        void call(Order, 'o1').add();
        void call(Order, 1 as never).add();
        for (const type of METHODS) {
          const withId = () => Order.of(app, 'o1')[type](undefined, { requestId: type });
          for (const run of [() => call(Order, 'o1')[type](), withId])
            stacks.push((await checkout(run)).stack);
        }
      },
    },
  });
  await using app = await serve({ kinds: [Order, Shop], time: 'virtual', logger });
  await Shop.of(app, 's').buy();
  expect(stacks).toEqual(Array(8).fill(expect.stringMatching(IN_CHECKOUT)));
});

test.each(['TIMEOUT', 'FORBIDDEN'] as const)(
  'requests that fail with one %s get a copy each',
  async (code) => {
    const shared = Object.freeze(new TroupeError(code, 'no response'));
    const bus: any = { request: () => Promise.reject(shared) };
    await using client = clientOf({
      bus,
      cluster: 'dev',
      clock: systemClock(),
      random: systemRandom(),
      requestTimeoutMs: 1,
    });
    const calls = [() => client.actor(Door, 'd').send({ type: 'open' }), () => client.get('pods', 'web')];
    const errors = await Promise.all(calls.map(checkout));
    expect(errors.map(({ stack }) => stack)).toEqual(Array(2).fill(expect.stringMatching(IN_CHECKOUT)));
    expect(errors).toMatchObject([
      { code, message: code === 'TIMEOUT' ? 'no response (calling Door d open)' : 'no response' },
      { code, message: 'no response' },
    ]);
  },
);

test('a timeout names its call, and the timeouts of different actors have one cause', async () => {
  const input = ({ self }: any) => ({ id: `of${self.id}`, event: { type: 'hang' }, timeoutMs: 50 });
  const Buyer = defineKind({
    kind: 'Buyer',
    machine: createMachine({ invoke: { src: askActor(Order), input } }),
  });
  const onError = jest.fn();
  await using app = await serve({ kinds: [Order, Buyer], time: 'virtual', logger, onError });
  const error = await checkout(() => Order.of(app, 'o\n1').hang(undefined, { withinMs: 50 }));
  expect(error.message).toMatch(/^the request was accepted, .* \(calling Order o~0A1 hang\)$/);
  expect(error.stack).toMatch(IN_CHECKOUT);
  expect(error.details.applied).toBe(true);
  for (const id of ['ada', 'bob']) await app.actor(Buyer, id).send({ type: 'start' });
  await app.advance('1s');
  expect(onError.mock.calls[0][0].message).toMatch(/within 50 ms.* \(calling Order ofada hang\)$/);
  expect(await app.failures(Buyer)).toHaveLength(1);

  const signal = AbortSignal.abort(error);
  await expect(Order.of(app, 'o1').place(undefined, { signal })).rejects.toBe(error);
});

test('warnings name the actor, and equal failures of HTTP requests are still logged once', async () => {
  const Shop = defineHandlers({
    kind: 'Shop',
    state: {},
    retry: { attempts: 1, timeoutMs: 5_000 },
    inputs: unchecked('order', 'hang'),
    mutations: { order: ({ send }) => void send(Order, 'unserved').add() },
    handlers: { hang: () => new Promise<void>(() => {}) },
  });
  const Chain = defineHandlers({
    kind: 'Chain',
    state: {},
    concurrency: { total: 1, releaseWhileWaiting: true },
    handlers: {
      async pull({ id, call }): Promise<void> {
        await (id === 'first' ? call(Shop, 'c').hang().catch(String) : new Promise(() => {}));
      },
    },
  });
  const warn = jest.fn();
  await using app = await serve({ kinds: [Shop, Chain], time: 'virtual', logger: { ...logger, warn } });
  const summariesOf = (text: string) =>
    warn.mock.calls
      .filter((args) => `${args}`.includes(text))
      .map((args) => Object.assign({}, ...args).summary);
  const handler = app.handler({ authorize: () => true });
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"type":"hang"}' };
  for (const id of ['a', 'b']) await handler(new Request(`http://localhost/actors/shops/${id}/ask`, init));
  expect(summariesOf('hang failed')).toEqual(['Shop a hang', 'Shop b hang']);
  expect(summariesOf('an HTTP request failed')).toEqual(['Shop a hang']);

  await Shop.of(app, 'a').order();
  for (const id of ['first', 'last']) await app.actor(Chain, id).send({ type: 'pull' });
  await app.advance('1m');
  expect([summariesOf('from the outbox')[0], summariesOf('"concurrency"')[0]]).toEqual([
    'Shop a',
    'Chain first pull',
  ]);
});
