// A request ID stands for one request: its repeat gets the first outcome, and another request under it is refused.
import { defineHandlers, defineKind, serve } from 'troupe/actors';
import { assign, createMachine } from 'xstate';
import { PAGE } from '../../../schemas/custom/page-protocol.ts';
import { meteredService } from '../../support/growth/service.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';

const USED = {
  code: 'INVALID',
  message: expect.stringContaining('this request ID was used with another input'),
};
const requestId = 'order-17';

type Refund = { cents: number; notes?: string[] };
const add = ({ state }: any, refund: Refund) => {
  refund.notes?.push('changed by the method');
  state.cents += refund.cents;
  return state.cents;
};

async function start(options = {}) {
  const gate = withResolvers();
  const Wallet: any = defineHandlers({
    kind: 'Wallet',
    state: { cents: 0 },
    inputs: unchecked('mutation', 'handler'),
    queries: { cents: ({ state }) => state.cents },
    mutations: { mutation: add },
    handlers: {
      handler: async (scope, refund: Refund) => add(scope, refund),
      slow: async (scope, refund: Refund) => gate.promise.then(() => add(scope, refund)),
      fail: async () => Promise.reject(new Error('db down')),
    },
    ...options,
  });
  const paid = { target: 'paid', actions: assign({ cents: ({ event }: any) => event.cents }) };
  const machine = createMachine({
    context: { cents: 0 },
    initial: 'draft',
    states: { draft: { on: { issue: 'open' } }, open: { on: { paid } }, paid: { on: { issue: 'open' } } },
  } as any);
  const Invoice: any = defineKind({ kind: 'Invoice', machine, ...options });
  const warnings: unknown[][] = [];
  const logger = { debug() {}, info() {}, warn: (...line: unknown[]) => warnings.push(line), error() {} };
  const app = await serve({ kinds: [Wallet, Invoice], time: 'virtual', logger });
  const post = async (authorize: any, input: object, headers: object, query = '') => {
    const response = await app.handler({ authorize })(
      new Request(`http://shop/actors/wallets/w/ask${query}`, {
        method: 'POST',
        body: JSON.stringify({ type: 'mutation', input }),
        headers: { 'content-type': 'application/json', 'idempotency-key': '1', ...headers },
      }),
    );
    return { status: response.status, ...((await response.json()) as object) };
  };
  const [wallet, invoice] = [Wallet.of(app, 'w'), app.actor(Invoice, 'i') as any];
  return { app, Wallet, wallet, invoice, post, gate, warnings, [Symbol.asyncDispose]: () => app.close() };
}

function withResolvers() {
  let resolve = () => {};
  const promise = new Promise<void>((done) => (resolve = done));
  return { promise, resolve };
}

describe('a repeat with another input', () => {
  test.each(['mutation', 'handler'])('of a %s is refused, and an honest one is answered', async (type) => {
    await using shop = await start();
    const { app, Wallet, wallet } = shop;
    expect(await wallet[type]({ cents: 500, notes: ['a'] }, { requestId })).toBe(500);
    // The receipt moves to a page.
    for (let at = 0; at < 70; at += 1) await wallet.mutation({ cents: 0 }, { requestId: `other-${at}` });
    await app.advance('6h');
    await expect(wallet[type]({ cents: 700, notes: ['a'] }, { requestId })).rejects.toMatchObject(USED);
    expect(await wallet[type]({ notes: ['a'], cents: 500, none: undefined }, { requestId })).toBe(500);
    const event = { input: { notes: ['a'], cents: 500 }, type };
    expect(await (app.actor(Wallet, 'w') as any).ask(event, { requestId })).toMatchObject({ output: 500 });
    expect(await wallet.cents()).toBe(500);
  });

  test('is refused while the first call runs', async () => {
    await using shop = await start();
    const first = shop.wallet.slow({ cents: 500 }, { requestId });
    await expect(shop.wallet.slow({ cents: 700 }, { requestId })).rejects.toMatchObject(USED);
    const repeat = shop.wallet.slow({ cents: 500 }, { requestId });
    shop.gate.resolve();
    expect(await Promise.all([first, repeat])).toEqual([500, 500]);
    await expect(shop.wallet.slow({ cents: 700 }, { requestId })).rejects.toMatchObject(USED);
  });

  test('is refused after an exception', async () => {
    await using shop = await start();
    await expect(shop.wallet.fail(1, { requestId })).rejects.toThrow('db down');
    await expect(shop.wallet.fail(2, { requestId })).rejects.toMatchObject(USED);
    await expect(shop.wallet.fail(1, { requestId })).rejects.toThrow('db down');
  });

  test.each(['send', 'ask'])('is refused by a machine, for %s', async (verb) => {
    await using shop = await start();
    await shop.invoice.send({ type: 'issue' });
    await shop.invoice[verb]({ type: 'paid', cents: 5, call: 'a' }, { requestId });
    for (const other of [{ cents: 7 }, { call: 'b' }])
      await expect(
        shop.invoice[verb]({ type: 'paid', cents: 5, call: 'a', ...other }, { requestId }),
      ).rejects.toMatchObject(USED);
    await shop.invoice.send({ type: 'issue' });
    await shop.invoice[verb]({ call: 'a', cents: 5, type: 'paid' }, { requestId });
    expect((await shop.invoice.get()).status.phase).toBe('open');
  });

  test('is refused for a write, whichever fields of its address the client sends', async () => {
    await using shop = await start();
    const { invoice } = shop;
    await invoice.apply({ plan: 'a' }, {}, { requestId });
    await expect(invoice.apply({ plan: 'b' }, {}, { requestId })).rejects.toMatchObject(USED);
    await expect(invoice.delete({ requestId })).rejects.toMatchObject(USED);
    await invoice.apply({ plan: 'c' });
    await invoice.apply({ plan: 'a' }, { name: 'i', namespace: 'default' }, { requestId });
    expect((await invoice.get()).spec).toEqual({ plan: 'c' });
  });

  test('is refused over HTTP, without a claim about the first request', async () => {
    await using shop = await start();
    expect(await shop.post(() => true, { cents: 500 }, {})).toMatchObject({ reply: { output: 500 } });
    expect(await shop.post(() => true, { cents: 700 }, {})).toEqual({ status: 422, ...USED });
  });
});

describe('another user with the same ID and input', () => {
  test.each(['authorization', 'cookie'])('is told apart by the header %s', async (header) => {
    await using shop = await start();
    const post = (user: string) => shop.post(() => true, { cents: 5 }, { [header]: user });
    for (const _ of ['through a host', 'directly']) {
      expect(await post('ada')).toMatchObject({ reply: { output: 5 } });
      expect(await post('bob')).toMatchObject({
        status: 422,
        message: expect.stringContaining('credentials'),
      });
    }
  });

  test('is told apart by a header that authorize reads, and by no other', async () => {
    await using shop = await start();
    const authorize = async ({ headers }: Request) => (await headers.get('X-Api-Key')) !== null;
    const post = (user: string, trace: string) =>
      shop.post(authorize, { cents: 5 }, { 'x-api-key': user, 'x-request-id': trace });
    const replies = [await post('ada', '1'), await post('bob', '2'), await post('ada', '3')];
    expect(replies).toMatchObject([{ reply: { output: 5 } }, { status: 422 }, { reply: { output: 5 } }]);
  });

  test('is told apart by a query parameter, unless that is one of a wait', async () => {
    await using shop = await start();
    const post = (query: string) => shop.post(() => true, { cents: 5 }, {}, `?until=idle&${query}`);
    const replies = [await post('token=ada'), await post('token=bob'), await post('token=ada&withinMs=9')];
    expect(replies.map(({ status }) => status)).toEqual([200, 422, 200]);
  });

  test('is told apart as a page, whose own cookies can change', async () => {
    await using shop = await start();
    const post = (headers: object) => shop.post(() => true, { cents: 5 }, headers);
    await post({ cookie: 'ada' });
    expect(await post({ cookie: 'bob', accept: PAGE })).toMatchObject({ status: 422 });
    for (const cookie of ['bob', 'renewed'])
      expect(await post({ cookie, accept: PAGE, 'idempotency-key': 'random' })).toMatchObject({
        reply: { output: 10 },
      });
  });

  test('has IDs of its own if authorize names it, whatever its credentials are', async () => {
    await using shop = await start();
    const post = (caller: string, cookie: string) => shop.post(() => ({ caller }), { cents: 5 }, { cookie });
    const replies = [await post('ada', 'a'), await post('bob', 'b'), await post('ada', 'renewed')];
    expect(replies).toMatchObject([5, 10, 5].map((output) => ({ reply: { output } })));
  });

  test('is told apart by the option caller', async () => {
    await using shop = await start();
    const refund = (caller?: string) => shop.wallet.mutation({ cents: 5 }, { requestId, caller });
    expect([await refund('ada'), await refund('ada'), await refund()]).toEqual([5, 5, 5]);
    await expect(refund('bob')).rejects.toThrow('this request ID was used by another caller');
  });
});

describe('an event that came too early', () => {
  const paid = { type: 'paid', cents: 5 };

  test.each([
    ['send', false, {}],
    ['send', false, { expireAfter: { idle: '24h' } }],
    ['ask', 'CONFLICT', {}],
    ['ask', 'NOT_FOUND', { createOnMessage: false }],
  ])('is applied once when its %s is repeated after %s, with %j', async (verb, first, options) => {
    await using shop = await start(options);
    const { invoice } = shop;
    const webhook = () => invoice[verb](paid, { requestId }).catch(({ code }: any) => code);
    expect([await webhook(), await webhook()]).toEqual([first, first]);
    await invoice.apply({});
    await invoice.send({ type: 'issue' });
    await webhook();
    expect((await invoice.get()).status.phase).toBe('paid');
    await invoice.send({ type: 'issue' });
    await webhook();
    expect((await invoice.get()).status.phase).toBe('open');
  });

  test('keeps its outcome if Troupe has generated its ID', async () => {
    await using shop = await start();
    const send = () => shop.invoice.send(paid, { requestId, isIdGenerated: true });
    expect(await send()).toBe(false);
    await shop.invoice.send({ type: 'issue' });
    expect(await send()).toBe(false);
  });

  test('is no deletion: that of a missing actor never deletes a later one', async () => {
    await using shop = await start();
    const remove = () => shop.invoice.delete({ requestId }).catch(() => {});
    await remove();
    await shop.invoice.send({ type: 'issue' });
    await remove();
    expect((await shop.invoice.get()).status.phase).toBe('open');
  });
});

test('health warns from half of the room for IDs, until they have expired', async () => {
  await using shop = await start({ requestIds: { maxBytes: 16_384, retention: '1h' } });
  const { app, wallet } = shop;
  let count = 0;
  const refund = () => wallet.mutation({ cents: 1 }, { requestId: `id-${count++}` });
  const warnings = async () => (await app.health()).warnings ?? [];
  while ((await warnings()).length === 0) await refund();
  const half = count;
  expect(await warnings()).toEqual([
    expect.stringMatching(/^an actor of the kind Wallet has used over half/),
  ]);
  while (count < 1.8 * half) await refund();
  expect(half).toBeGreaterThan(150);
  expect(shop.warnings.map((line) => JSON.stringify(line))).toEqual([expect.stringContaining('default.w')]);
  await shop.Wallet.of(app, 'quiet').mutation({ cents: 1 }, { requestId });
  await app.advance('59m');
  expect(await warnings()).toHaveLength(1);
  await app.advance('2m');
  expect(await warnings()).toEqual([]);
});

describe('a bulk method', () => {
  test('is repeated under its name only with the same event', async () => {
    await using shop = await start();
    await shop.wallet.mutation({ cents: 0 });
    const send = (event: object) =>
      shop.app.actors(shop.Wallet, { all: true }).send(event as never, { name: 'a' });
    await send({ type: 'mutation', input: { cents: 5 } });
    expect(await send({ input: { cents: 5 }, type: 'mutation' })).toMatchObject({ succeeded: 1 });
    await expect(send({ type: 'mutation', input: { cents: 7 } })).rejects.toThrow('belongs to an earlier');
    expect(await shop.wallet.cents()).toBe(5);
  });

  test('rejects with its result if an actor has failed', async () => {
    await using shop = await start();
    const { app, Wallet } = shop;
    for (const id of ['w', 'paused']) await Wallet.of(app, id).mutation({ cents: 0 });
    await app.actor(Wallet, 'paused').pause();
    const event = { type: 'mutation', input: { cents: 5 } };
    await expect(app.actors(Wallet, { all: true }).send(event as never, { name: 'a' })).rejects.toMatchObject(
      {
        code: 'CONFLICT',
        message: expect.stringMatching(
          /^bulk operation "a" failed for 1 of 2 actors, such as "paused": the actor is paused[^;]*;[^;]*$/,
        ),
        result: { phase: 'Failed', succeeded: 1, failed: 1 },
      },
    );
  });
});

test('the NATS API refuses another edit under a used ID', async () => {
  const { client, run, start } = meteredService();
  const Tab: any = defineHandlers({ kind: 'Tab', state: { cents: 0 }, mutations: { open() {} } });
  await run(start([Tab]));
  await run(Tab.of(client, 'a').open());
  const id = { plural: Tab.kind.plural, namespace: 'default', name: 'a' };
  const edit = (cents: number) =>
    run(client.raw.ask('edit', id, { body: { context: { state: { cents } } }, options: { requestId } }));
  await edit(5);
  await expect(edit(7)).rejects.toMatchObject(USED);
  expect((await edit(5)).value).toMatchObject({ context: { state: { cents: 5 } } });
});
