// `app.project` on one replica in virtual time.
import { defineHandlers, defineKind, serve } from 'troupe/actors';
import { assign, createMachine } from 'xstate';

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

test("a machine's change has its state and whole context, whatever its status shows", async () => {
  await using app = await start();
  const apply = jest.fn();
  const doors = await app.project(Door, { name: 'doors' }, ([change]) => {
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
  const orders = await app.project(Order, { name: 'sql' }, (changes) => {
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
  await app.project(Order, { name: 'sql' }, (_, { signal }) => new Promise(() => signals.push(signal)));
  for (let count = 1; count <= 5; count++) expect(await Order.of(app, 'a').add(1)).toBe(count);
  await app.advance('2m');
  expect(JSON.stringify(app.logger.warn.mock.calls)).toContain('a projection has waited a minute');
  await app.close();
  expect(signals.map(({ aborted }) => aborted)).toEqual([true]);
});

test('wrong arguments are refused, and a name is free again after close', async () => {
  await using app = await start();
  const project = (options: any, apply: any = () => {}) => app.project(Order, options, apply);
  await expect(project({})).rejects.toThrow('name');
  await expect(project({ name: 'a.b' })).rejects.toThrow('letters, digits');
  await expect(project({ name: 'a', batchsize: 1 })).rejects.toThrow('batchsize');
  await expect(project({ name: 'a' }, null)).rejects.toThrow('a function');
  await expect(app.project({} as any, { name: 'a' }, () => {})).rejects.toThrow('defineKind');
  const first = await project({ name: 'a' });
  await expect(project({ name: 'a' })).rejects.toMatchObject({ code: 'ALREADY_EXISTS' });
  await first.close();
  await expect(first.caughtUp()).rejects.toThrow('is closed');
  await (await project({ name: 'a' })).caughtUp();
});
