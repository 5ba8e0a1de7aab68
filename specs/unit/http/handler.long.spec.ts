// `app.handler()`, called as a function on an app in virtual time.
import Ajv from 'ajv/dist/2020.js';
import * as t from 'io-ts';
import { type Access, type App, defineKind, deleteSelf, type Handler, serve } from 'troupe/actors';
import { assign, createMachine } from 'xstate';
import { z } from 'zod';
import { answer, Cart, call, cartMachine, ORIGIN, snapshotsIn } from './cart.ts';

const Lamp = defineKind({
  kind: 'Lamp',
  machine: createMachine({
    context: { at: new Date(0), secret: 'hunter2' },
    initial: 'off',
    states: {
      off: { on: { toggle: 'on' } },
      on: { after: { 1000: 'off' }, on: { remove: { actions: deleteSelf() } } },
    },
  }),
});
const Order = defineKind({
  kind: 'Order',
  spec: z.object({ currency: z.string().default('EUR') }),
  events: t.union([t.type({ type: t.literal('add'), cents: t.Int }), t.type({ type: t.literal('pay') })]),
  machine: createMachine({ context: { since: new Date(0) }, on: { add: { actions: assign({}) } } }),
  publicContext: ({ context, object, id }) => ({ id, since: context.since, currency: object.spec.currency }),
});
const Broken = defineKind({
  kind: 'Broken',
  machine: cartMachine,
  publicContext: ({ context }): object => {
    throw new Error(context.secret);
  },
});

let app: App;
let open: Handler;
let logged: string[];

beforeAll(async () => {
  const log = (fields: object, message: string) => void logged?.push(`${message} ${JSON.stringify(fields)}`);
  const logger = { debug() {}, info() {}, warn: log, error: log };
  app = await serve({ kinds: [Cart, Lamp, Order, Broken], time: 'virtual', logger });
  open = app.handler({ authorize: () => true });
});
beforeEach(() => {
  logged = [];
});
afterAll(() => app.close());

const add = (cents: number) => ({ type: 'add', cents });
const total = (id: string) => app.actor(Cart, id).ask({ type: 'total' });
const watch = async (path: string, headers?: object, handler = open) =>
  snapshotsIn(await call(handler, `${path}/watch`, undefined, headers));

describe('events and snapshots', () => {
  test('send says whether the event was handled, and ask returns the reply or the snapshot', async () => {
    expect(await answer(open, 'carts/a/send', add(5))).toEqual([200, { handled: true }]);
    expect(await answer(open, 'carts/a/send', { type: 'ship' })).toEqual([200, { handled: false }]);
    expect(await answer(open, 'carts/a/ask', { type: 'total' })).toEqual([200, { reply: 5 }]);
    const [, { snapshot }] = await answer(open, 'carts/a/ask', { type: 'pay' });
    expect(snapshot).toEqual({
      revision: expect.any(Number),
      exists: true,
      status: 'active',
      value: { shipping: 'picking' },
      tags: ['busy'],
      context: { cents: 5 },
    });
    expect(await answer(open, 'carts/a')).toEqual([200, snapshot]);
    expect((await answer(open, 'carts/a/ask', { type: 'ship' }))[1].snapshot.status).toBe('done');
  });

  test('no context is public by default, and values have their plain form', async () => {
    expect((await answer(open, 'lamps/a/ask', { type: 'toggle' }))[1].snapshot.context).toEqual({});
    await app.actor(Order, 'a').apply({});
    const since = '1970-01-01T00:00:00.000Z';
    expect((await answer(open, 'orders/a'))[1].context).toEqual({ id: 'a', since, currency: 'EUR' });
  });

  test('a missing actor is shown in its initial state if a message would create it, and is not created', async () => {
    const initial = { revision: 0, exists: false, status: 'active', value: 'open', context: { cents: 0 } };
    expect(await answer(open, 'carts/missing')).toMatchObject([200, initial]);
    await expect(app.actor(Cart, 'missing').get()).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect(await answer(open, 'orders/missing')).toMatchObject([404, { code: 'NOT_FOUND' }]);
    expect(await answer(open, 'orders/missing/send', add(1))).toMatchObject([404, { code: 'NOT_FOUND' }]);
  });

  test.each(['cus_AbC', 'shop/first', 'a b.*.>', 'é%20~', 'x'.repeat(2_000)])(
    'the ID %#  is opaque',
    async (id) => {
      await call(open, `carts/${encodeURIComponent(id)}/send`, add(7));
      expect(await app.actor(Cart, { id }).ask({ type: 'total' })).toBe(7);
      expect((await answer(open, `carts/${encodeURIComponent(id)}`))[1].context).toEqual({ cents: 7 });
    },
  );

  test('a handler has one namespace, path and set of kinds', async () => {
    const shop = app.handler({
      authorize: () => true,
      namespace: 'shop',
      basePath: '/actors/v1/',
      kinds: [Cart],
    });
    await call(shop, 'v1/carts/n/send', add(3));
    expect(await app.actor(Cart, { namespace: 'shop', id: 'n' }).ask({ type: 'total' })).toBe(3);
    expect([(await call(shop, 'carts/n')).status, (await call(shop, 'v1/lamps/n')).status]).toEqual([
      404, 404,
    ]);
  });

  test('ask waits for a state, and can be continued with its key', async () => {
    const path = 'lamps/wait/ask?until=off';
    const key = { 'idempotency-key': 'k' };
    const toggle = { type: 'toggle' };
    expect(await answer(open, path, toggle, { ...key, prefer: 'respond-async' })).toEqual([
      202,
      { applied: true },
    ]);
    expect(await answer(open, `${path}&withinMs=100`, toggle, key)).toMatchObject([504, { applied: true }]);
    expect(await answer(open, path, toggle, key)).toMatchObject([200, { snapshot: { value: 'off' } }]);
    expect((await answer(open, 'lamps/wait'))[1].value).toBe('off');
    const unreachable = await answer(open, 'carts/wait/ask?until=open', { type: 'pay' });
    expect(unreachable).toMatchObject([409, { code: 'UNREACHABLE', applied: true }]);
    expect(logged).toEqual([]);
  });

  test('a key applies its event once, and never returns the reply to another type of event', async () => {
    const keyed = (key: string, event: object, verb = 'send') =>
      answer(open, `carts/once/${verb}`, event, { 'idempotency-key': key });
    await Promise.all([keyed('k 1', add(1)), keyed('"k 1"', add(1)), keyed('k 2', add(10))]);
    expect(await keyed('k 1', { type: 'total' }, 'ask')).toEqual([200, { reply: 11 }]);
    await keyed('k 3', add(100));
    expect(await keyed('k 1', { type: 'total' }, 'ask')).toEqual([200, { reply: 11 }]);
    await app.actor(Cart, 'once').send({ type: 'add', cents: 1_000 }, { requestId: 'own' });
    await keyed('own', add(10_000));
    expect(await total('once')).toBe(11_111);
  });

  test('a repeated ask gets the snapshot of its own commit', async () => {
    const ask = () => answer(open, 'lamps/again/ask', { type: 'toggle' }, { 'idempotency-key': 'k' });
    const first = await ask();
    await app.advance('2s');
    expect([await ask(), first[1].snapshot.value]).toEqual([first, 'on']);
  });
});

describe('authorize', () => {
  test('it sees each action, and only true allows one', async () => {
    for (const verdict of [false, undefined, 'yes', {}, null]) {
      const seen: Access[] = [];
      const authorize = async (_: Request, access: Access) => (seen.push(access) && verdict) as boolean;
      const handler = app.handler({ authorize, kinds: [Cart] });
      const calls = [
        ['carts/x%2Fy'],
        ['carts/z/watch'],
        ['carts/z/send', add(1)],
        ['carts/z/ask', add(2)],
        ['openapi.json'],
      ];
      for (const [path, event] of calls)
        expect(await answer(handler, path as string, event)).toMatchObject([403, { code: 'FORBIDDEN' }]);
      expect(seen).toEqual([
        { action: 'read', kind: 'Cart', id: 'x/y' },
        { action: 'read', kind: 'Cart', id: 'z' },
        { action: 'send', kind: 'Cart', id: 'z', event: add(1) },
        { action: 'send', kind: 'Cart', id: 'z', event: add(2) },
        { action: 'describe', kind: 'Cart' },
      ]);
    }
    expect(await total('z')).toBe(0);
  });

  test('its Response is sent, and its exception is logged and not shown', async () => {
    const login = app.handler({ authorize: () => new Response('log in', { status: 401 }) });
    expect(await (await call(login, 'carts/a')).text()).toBe('log in');
    const failing = app.handler({ authorize: () => Promise.reject(new Error('database at 10.0.0.7')) });
    const [status, body] = await answer(failing, 'carts/a');
    expect([status, JSON.stringify(body).includes('10.0')]).toEqual([500, false]);
    expect(logged).toEqual([expect.stringContaining('database at 10.0.0.7')]);
  });

  test.each([
    [undefined, 'options.authorize: is required'],
    [{ authorize: true }, 'options.authorize: must be a function'],
    [{ authorize: Boolean, base: '/' }, 'options.base: unknown option'],
    [{ authorize: Boolean, limits: { streams: 0 } }, 'options.limits.streams: must be an integer'],
    [{ authorize: Boolean, kinds: [Cart, Cart] }, 'two kinds are named "carts"'],
  ])('the options %j are refused', (options, message) => {
    expect(() => app.handler(options as never)).toThrow(message);
  });
});

describe('errors and limits', () => {
  test.each([
    ['carts/e/send', add(-1), {}, 409, 'no refunds'],
    ['carts/e/ask', { type: 'ship' }, {}, 409, 'does not handle "ship"'],
    ['carts/e/send', { type: 'add' }, {}, 400, 'cents'],
    ['lamps/e/send', { type: 'xstate.after.1000.(machine).on' }, {}, 400, 'is reserved'],
    ['carts/e/send', '{', {}, 400, 'must be JSON'],
    ['carts/e/send', 'null', {}, 400, 'with a "type"'],
    ['lamps/e/send', `{"type":"toggle","a":${'['.repeat(2_000)}${']'.repeat(2_000)}}`, {}, 400, ''],
    ['lamps/e/send', { type: 'toggle', n: { $troupe: 'bigint', value: '-1' } }, {}, 400, 'is reserved'],
    ['carts/e/send', { type: 'note', text: 'x'.repeat(65_536) }, {}, 413, '65536 bytes'],
    ['carts/e/send', add(1), { 'content-type': 'text/plain' }, 415, 'application/json'],
    ['carts/e/send', add(1), { 'idempotency-key': '' }, 400, 'Idempotency-Key'],
    ['carts/e/send?until=open', add(1), {}, 400, 'only to ask'],
    ['carts/e/ask?until=nowhere', add(1), {}, 400, 'nowhere'],
    ['carts/e/ask?until=open&withinMs=1e9', add(1), {}, 400, 'withinMs'],
    ['carts/e/watch', undefined, { 'last-event-id': 'x' }, 400, 'Last-Event-ID'],
    ['carts/%E0%A4', undefined, {}, 400, 'percent-encoded'],
    ['carts/e/send', undefined, {}, 405, 'POST'],
    ['carts', undefined, {}, 404, 'no such route'],
    ['carts/e/constructor', undefined, {}, 404, 'no such route'],
    ['customresourcedefinitions/e', undefined, {}, 404, 'no such route'],
  ])('case %#, %s, is refused', async (path, event, headers, status, message) => {
    expect(await answer(open, path, event, headers)).toMatchObject([
      status,
      { message: expect.stringContaining(message) },
    ]);
    expect(await total('e')).toBe(0);
  });

  test("an exception of the kind's code is logged and not shown", async () => {
    const answers = [
      await answer(open, 'carts/t/send', { type: 'throw' }),
      await answer(open, 'brokens/t'),
      await answer(open, 'brokens/t/watch'),
      await answer(open, 'brokens/t/ask', add(1)),
    ];
    expect(answers.map(([status, { code, applied }]) => [status, code, applied])).toEqual([
      [422, 'STEP_FAILED', undefined],
      [500, 'INTERNAL', undefined],
      [500, 'INTERNAL', undefined],
      [504, 'TIMEOUT', true],
    ]);
    expect(JSON.stringify(answers)).not.toContain('hunter2');
    expect(logged.filter((line) => /HTTP request failed.*hunter2/.test(line))).toHaveLength(4);
  });

  test('an endless body is read only up to the limit', async () => {
    let parts = 0;
    const pull = (controller: ReadableStreamDefaultController) => {
      parts += 1;
      controller.enqueue(new Uint8Array(1_024));
    };
    const headers = { 'content-type': 'application/json' };
    const init = { method: 'POST', headers, body: new ReadableStream({ pull }), duplex: 'half' as const };
    expect((await open(new Request(`${ORIGIN}/actors/carts/e/send`, init))).status).toBe(413);
    expect(parts).toBeLessThan(70);
  });
});

describe('server-sent events', () => {
  test('a stream has each public change once, and resumes with the current snapshot', async () => {
    const cart = app.actor(Cart, 's');
    const stream = await watch('carts/s');
    expect(await stream.next()).toMatchObject({ exists: false, value: 'open' });
    await cart.send({ type: 'add', cents: 1 });
    const { revision } = await stream.next();
    await cart.send({ type: 'note', text: 'private' });
    await cart.send({ type: 'add', cents: 2 });
    await cart.send({ type: 'pay' });
    const later = [await stream.next(), await stream.next()];
    expect(later).toMatchObject([
      { context: { cents: 3 }, value: 'open' },
      { value: { shipping: 'picking' } },
    ]);
    const resumed = await watch('carts/s', { 'last-event-id': `${revision}` });
    expect(await resumed.next()).toEqual(later[1]);
    const current = await watch('carts/s', { 'last-event-id': `${later[1].revision}` });
    await cart.send({ type: 'ship' });
    for (const one of [stream, resumed, current]) expect(await one.next()).toMatchObject({ status: 'done' });
    // After a restore, a revision has 16 digits.
    const ahead = await watch('carts/s', { 'last-event-id': '1800000000000000' });
    expect(await ahead.next()).toMatchObject({ status: 'done' });
  });

  test('a stream outlives the deletion of its actor', async () => {
    const [lamp, order] = [await watch('lamps/d'), await watch('orders/d')];
    for (const type of ['toggle', 'remove', 'toggle']) await call(open, 'lamps/d/send', { type });
    const lamps = [await lamp.next(), await lamp.next(), await lamp.next(), await lamp.next()];
    expect(lamps.map(({ exists, value }) => `${exists} ${value}`)).toEqual([
      'false off',
      'true on',
      'false off',
      'true on',
    ]);
    await app.actor(Order, 'd').apply({});
    await app.actor(Order, 'd').delete();
    const orders = [await order.next(), await order.next(), await order.next()];
    expect(orders.map(({ status }) => status)).toEqual(['stopped', 'active', 'stopped']);
  });

  test('a reader that stalls loses the oldest snapshots, and gets the last', async () => {
    const response = await call(open, 'carts/slow/watch');
    for (let count = 0; count < 800; count += 1)
      await app.actor(Cart, 'slow').send({ type: 'add', cents: 1 });
    const stream = snapshotsIn(response);
    let cents = (await stream.next()).context.cents;
    expect(cents).toBeGreaterThan(100);
    while (cents < 800) expect((await stream.next()).context.cents).toBe(++cents);
  });

  test('a stream ends after streamMs, and when the app closes', async () => {
    const own = await serve({ kinds: [Cart], time: 'virtual' });
    const handler = own.handler({ authorize: () => true, limits: { streamMs: 25_000 } });
    const text = (await call(handler, 'carts/a/watch')).text();
    await own.advance('30s');
    expect((await text).match(/^:$/gm)).toHaveLength(2);
    const stream = await watch('carts/a', {}, handler);
    await own.close();
    expect([(await stream.next()).value, await stream.next()]).toEqual(['open', undefined]);
    expect(await answer(handler, 'carts/a/send', add(1))).toMatchObject([503, { code: 'UNAVAILABLE' }]);
  });
});

test('OpenAPI describes the authorized kinds, and its schemas match events and snapshots', async () => {
  const [, document] = await answer(
    app.handler({ authorize: (_, { kind }) => kind !== 'Broken' }),
    'openapi.json',
  );
  const routes = ['', '/watch', '/send', '/ask'];
  expect(Object.keys(document.paths)).toEqual(
    ['carts', 'lamps', 'orders'].flatMap((plural) => routes.map((route) => `/${plural}/{id}${route}`)),
  );
  expect(document.paths['/lamps/{id}/ask'].post.parameters[2].schema.items.enum).toEqual(['off', 'on']);
  const ajv = new Ajv.default({ strict: false }).addSchema(document, 'api');
  const accepts = (name: string, value: unknown) => ajv.validate(`api#/components/schemas/${name}`, value);
  for (const name of ['CartEvent', 'OrderEvent'])
    expect([add(1), { type: 'pay' }, add(1.5), { type: 'x' }].map((event) => accepts(name, event))).toEqual([
      true,
      true,
      false,
      false,
    ]);
  expect(document.components.schemas.LampEvent.properties.type.enum).toEqual(['toggle', 'remove']);
  expect(accepts('CartSnapshot', (await answer(open, 'carts/a'))[1])).toBe(true);
  expect(accepts('Error', (await answer(open, 'carts'))[1])).toBe(true);
});
