// `app.project` on one replica in virtual time.
import { defineHandlers, defineKind, serve } from 'troupe/actors';
import { assign, createMachine } from 'xstate';
import { REFUSED_LIMITS } from '../../../library/projection/refused-actors.ts';
import { injectLimits } from '../../support/limits.ts';

const Order = defineHandlers({
  kind: 'Order',
  state: { cents: 0, at: new Date(0) },
  handlers: { add: async ({ state }, cents: number) => (state.cents += cents) },
});
const Door = defineKind({
  kind: 'Door',
  machine: createMachine({
    context: { opened: 0 },
    initial: 'shut',
    states: {
      shut: {
        on: { open: { target: 'open', actions: assign({ opened: ({ context }) => context.opened + 1 }) } },
      },
      open: {},
    },
  }),
  status: () => ({ phase: 'hidden' }),
});

async function start() {
  const logger = { debug() {}, info() {}, warn: jest.fn(), error: jest.fn() };
  const app = await serve({ kinds: [Order, Door], time: 'virtual', logger });
  return Object.assign(app, { logger });
}

test('a projection gets every actor, and then each change and deletion', async () => {
  await using app = await start();
  await Order.of(app, 'a/1 ü').add(5);
  const table = new Map<string, unknown>();
  const prune = jest.fn();
  const orders = await app.project(Order, { name: 'sql', prune }, (changes) => {
    for (const change of changes) {
      if (change.deleted) table.delete(change.id);
      else table.set(change.id, [change.state.cents satisfies number, change.state.at satisfies string]);
    }
  });
  await orders.caughtUp();
  expect([...table]).toEqual([['a/1 ü', [5, '1970-01-01T00:00:00.000Z']]]);
  expect(prune).toHaveBeenCalledTimes(1);
  await Order.of(app, 'b').add(7);
  await app.actor(Order, 'a/1 ü').delete();
  await orders.caughtUp();
  expect([...table]).toEqual([['b', [7, expect.any(String)]]]);
  expect(await orders.status()).toEqual({ isRunning: true, isRebuilding: false, lagMs: 0 });
  table.clear();
  await orders.rebuild();
  await orders.caughtUp();
  expect([...table.keys()]).toEqual(['b']);
  expect(prune).toHaveBeenCalledTimes(2);
  expect(app.logger.warn).not.toHaveBeenCalled();
});

test('a store in memory numbers its changes below those of any durable store, and above its earlier runs', async () => {
  async function run() {
    await using app = await serve({ kinds: [Order], nats: 'memory' });
    await Order.of(app, 'a').add(1);
    const sequences: number[] = [];
    const prune = (sequence: number) => sequences.push(sequence);
    const orders = await app.project(Order, { name: 'sql', prune }, ([change]) => prune(change!.sequence));
    await orders.caughtUp();
    expect(sequences).toHaveLength(2);
    return sequences;
  }
  const [first, second] = [await run(), await run()];
  const durableIn2020 = Date.UTC(2020, 0) * 1_000;
  expect(Math.max(...second)).toBeLessThan(durableIn2020);
  expect(Math.min(...second)).toBeGreaterThan(Math.max(...first));
});

test("a machine's change has its state and whole context, whatever its status shows", async () => {
  await using app = await start();
  const apply = jest.fn();
  const doors = await app.project(Door, { name: 'doors', prune() {} }, ([change]) => {
    apply(change!.state, change!.context?.opened satisfies number | undefined, change);
  });
  await app.actor(Door, 'front').send({ type: 'open' });
  await doors.caughtUp();
  const object = await app.actor(Door, 'front').get();
  const numbers = { revision: Number(object.metadata.resourceVersion), sequence: expect.any(Number) };
  const state = { state: 'open', context: { opened: 1 }, object };
  const change = { id: 'front', namespace: 'default', deleted: false, ...numbers, ...state };
  expect(apply).toHaveBeenLastCalledWith('open', 1, change);
});

test('a function that throws is logged and reported as lag, and gets the newest state afterwards', async () => {
  await using app = await start();
  const seen: unknown[] = [];
  let isDown = false;
  const orders = await app.project(Order, { name: 'sql', prune() {} }, (changes) => {
    if (isDown) throw new Error('the database is down');
    seen.push(...changes.map(({ state }) => state?.cents));
  });
  await orders.caughtUp();
  isDown = true;
  await Order.of(app, 'a').add(1);
  await expect(orders.caughtUp({ withinMs: 5_000 })).rejects.toMatchObject({
    code: 'TIMEOUT',
    message: expect.stringContaining('the database is down'),
  });
  await Order.of(app, 'a').add(1);
  expect((await orders.status()).error).toBe('the database is down');
  const lag = /^troupe_projection_lag_seconds\{kind="orders\w+",projection="sql"\} (.+)$/m;
  expect(Number(lag.exec(await app.metrics())![1])).toBeGreaterThanOrEqual(5);
  expect(JSON.stringify(app.logger.warn.mock.calls)).toContain('a projection failed');
  isDown = false;
  await orders.caughtUp();
  expect(seen).toEqual([2]);
  expect(lag.exec(await app.metrics())![1]).toBe('0');
});

test('a function that hangs holds up no actor, is logged, and does not keep the app from closing', async () => {
  const app = await start();
  const signals: AbortSignal[] = [];
  await app.project(
    Order,
    { name: 'sql', prune() {} },
    (_, { signal }) => new Promise(() => signals.push(signal)),
  );
  for (let count = 1; count <= 5; count++) expect(await Order.of(app, 'a').add(1)).toBe(count);
  await app.advance('2m');
  expect(JSON.stringify(app.logger.warn.mock.calls)).toContain('a projection has waited a minute');
  await app.close();
  expect(signals.map(({ aborted }) => aborted)).toEqual([true]);
});

test('wrong arguments are refused, and a name is free again after close', async () => {
  await using app = await start();
  const project = (options: any, apply: any = () => {}) =>
    app.project(Order, { prune() {}, ...options }, apply);
  await expect(project({ name: 'a', prune: undefined })).rejects.toThrow('options.prune: is required');
  await expect(project({})).rejects.toThrow('name');
  await expect(project({ name: 'a.b' })).rejects.toThrow('letters, digits');
  await expect(project({ name: 'a', batchsize: 1 })).rejects.toThrow('batchsize');
  await expect(project({ name: 'a' }, null)).rejects.toThrow('a function');
  await expect(app.project({} as any, { name: 'a', prune() {} }, () => {})).rejects.toThrow('defineKind');
  const first = await project({ name: 'a' });
  await expect(project({ name: 'a' })).rejects.toMatchObject({ code: 'ALREADY_EXISTS' });
  await first.close();
  await expect(first.caughtUp()).rejects.toThrow('is closed');
  await (await project({ name: 'a' })).caughtUp();
});

describe('an actor that the function refuses', () => {
  /** A longer step would skip background work, such as the retries of a projection. */
  async function pass(app: Awaited<ReturnType<typeof start>>, seconds: number) {
    for (let step = 0; step < seconds * 4; step++) await app.advance(250);
  }

  /** The table takes no negative amount, and nothing of the ID `odd`. */
  async function refusing(amounts: Record<string, number>, batchSize = 500) {
    const app = await start();
    const add = (id: string, cents: number) => Order.of(app, id).add(cents);
    for (const [id, cents] of Object.entries(amounts)) await add(id, cents);
    const table: Record<string, number> = {};
    const database = { isDown: false, isFixed: false };
    const prune = jest.fn();
    const project = () =>
      app.project(Order, { name: 'sql', batchSize, prune }, (changes) => {
        if (database.isDown) throw new Error('the database is down');
        const bad = changes.find(({ id, state }) => id === 'odd' || (state && state.cents < 0));
        if (bad && !database.isFixed) throw new Error(`cannot store "${bad.state?.cents}"`);
        for (const { id, state } of changes)
          if (state) table[id] = state.cents;
          else delete table[id];
      });
    const listed = async () =>
      (await app.failures())
        .flatMap(({ reason, samples }) => samples.map(({ id }) => `${reason} ${id}`))
        .sort();
    const orders = await project();
    await pass(app, 8);
    return {
      app,
      add,
      table,
      database,
      prune,
      project,
      orders,
      listed,
      [Symbol.asyncDispose]: () => app.close(),
    };
  }

  test.each([1, 500])('is listed, set aside and retried, with batches of %i', async (batchSize) => {
    await using shop = await refusing({ a: -1, b: -2, c: 3 }, batchSize);
    const { app, table, database, prune, orders, listed } = shop;
    expect(table).toEqual({ c: 3 });
    const failures = await app.failures(Order);
    expect(failures).toMatchObject([{ sort: 'failing', reason: 'NotProjected', name: 'sql', actors: 2 }]);
    expect((await app.actor(Order, 'a').why()).causes).toMatchObject([{ reason: 'NotProjected' }]);
    expect((await app.actor(Order, 'c').why()).causes).toEqual([]);
    expect(await app.failures(Order, { namespace: 'other' })).toEqual([]);
    expect(await app.metrics()).toMatch(/^troupe_projection_refused_actors\S+ 2$/m);
    await expect(orders.caughtUp({ withinMs: 2_000 })).rejects.toThrow('it refuses "a": cannot store "-1"');
    expect(prune).not.toHaveBeenCalled();

    expect(await app.actor(Order, 'a').cancel({ dryRun: true })).toMatchObject({ work: 1 });
    expect(await app.actors(Order, { cause: failures[0]!.cause }).cancel()).toMatchObject({ succeeded: 2 });
    expect(await app.actor(Order, 'a').cancel()).toMatchObject({ work: 0 });
    await orders.caughtUp();
    expect(prune).toHaveBeenCalledTimes(1);
    expect(await app.metrics()).toMatch(/^troupe_projection_refused_actors\S+ 0$/m);
    await orders.close();
    database.isFixed = true;
    const next = await shop.project();
    await next.caughtUp();
    expect(await listed()).toEqual(['SetAside a', 'SetAside b']);

    expect(await app.actor(Order, 'a').retry()).toMatchObject({ work: 1 });
    await next.caughtUp();
    expect(table).toEqual({ a: -1, c: 3 });
    await next.rebuild();
    await next.caughtUp();
    expect(table).toEqual({ a: -1, b: -2, c: 3 });
    expect(await listed()).toEqual([]);
  });

  test('gets its later change or erasure while it is set aside, also across an outage and a restart', async () => {
    await using shop = await refusing({ a: 1, b: 2, c: 3 });
    const { app, add, table, database, orders, listed } = shop;
    for (const id of ['a', 'b']) await add(id, -10);
    await pass(app, 8);
    for (const id of ['a', 'b']) expect(await app.actor(Order, id).cancel()).toMatchObject({ work: 1 });
    database.isDown = true;
    await add('a', 20);
    await app.actor(Order, 'b').erase();
    await pass(app, 3);
    await orders.close();
    database.isDown = false;
    await (await shop.project()).caughtUp();
    expect(table).toEqual({ a: 11, c: 3 });
    expect(await listed()).toEqual([]);
  });

  test.each([{ all: true }, { fieldSelector: 'metadata.name=a' }] as const)(
    'is not set aside by a cancel of %j',
    async (selector) => {
      await using shop = await refusing({ a: -1, b: 2 });
      await shop.app.actors(Order, selector).cancel();
      shop.database.isFixed = true;
      await shop.orders.caughtUp();
      expect(shop.table).toEqual({ a: -1, b: 2 });
    },
  );

  test('can be deleted by its cause, and a refused deletion can be set aside and retried', async () => {
    await using shop = await refusing({ odd: 1, b: 2 });
    const { app, database, orders, listed } = shop;
    const { cause } = (await app.failures())[0]!;
    expect(await app.actors(Order, { cause }).delete()).toMatchObject({ succeeded: 1 });
    expect(await app.actor(Order, 'odd').cancel()).toMatchObject({ work: 1 });
    await orders.caughtUp();
    expect(await app.actors(Order, { all: true }).retry()).toMatchObject({ succeeded: 1 });
    expect(await listed()).toEqual(['NotProjected odd']);
    database.isFixed = true;
    await orders.caughtUp();
    expect(await listed()).toEqual([]);
  });

  test('[long] is not assumed in an outage, which lists one actor after five minutes and skips none', async () => {
    await using shop = await refusing({ a: 1 });
    const { app, add, table, database, orders, listed } = shop;
    database.isDown = true;
    for (const id of ['b', 'c', 'd']) await add(id, 2);
    await pass(app, 240);
    expect(await listed()).toEqual([]);
    await pass(app, 120);
    expect(await listed()).toEqual(['NotProjected b']);
    database.isDown = false;
    await orders.caughtUp();
    expect(table).toEqual({ a: 1, b: 2, c: 2, d: 2 });
    expect(await listed()).toEqual([]);
  });

  test.each([{ actors: 1 }, { bytes: 250 }])('holds up the projection beyond the limit %j', async (limit) => {
    injectLimits(REFUSED_LIMITS, limit);
    await using shop = await refusing({ a: -1, b: -2, c: 3 });
    expect(await shop.listed()).toEqual(['NotProjected a']);
    expect((await shop.orders.status()).error).toContain('the list of refused actors is full');
    shop.database.isFixed = true;
    await shop.orders.caughtUp();
    expect(shop.table).toEqual({ a: -1, b: -2, c: 3 });
  });

  test('[long] leaves the list by cancel once its projection is gone, which rebuilds if it returns', async () => {
    await using shop = await refusing({ c: 3 });
    const { app, add, table, database, orders, listed } = shop;
    for (const id of ['a', 'b']) await add(id, -1);
    await pass(app, 8);
    await orders.close();
    await app.advance('11m');
    for (const id of ['a', 'b']) await app.actor(Order, id).cancel();
    expect(await listed()).toEqual([]);
    database.isFixed = true;
    await (await shop.project()).caughtUp();
    expect(table).toEqual({ a: -1, b: -1, c: 3 });
  });
});
