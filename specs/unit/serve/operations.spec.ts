// What an operator gets from an app in memory: health, metrics, history, facts, redelivery, its log and hot reload.
import { readFileSync } from 'node:fs';
import { connectApp, defineHandlers, defineKind, serve } from 'troupe/actors';
import { createMachine } from 'xstate';
import { FoldedLog } from '../../../library/actors/folded-log.ts';
import { traceOf } from '../../../library/logger.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';

const counterOf = (step: () => number, kind = 'Counter') =>
  defineHandlers({
    kind,
    state: { count: 0 },
    handlers: { add: async ({ state }) => (state.count += step()) },
    publicState: (state) => state,
  });
const Counter = counterOf(() => 1);
const kinds = [Counter];
const newLogger = () => ({ debug() {}, info() {}, warn: jest.fn(), error: jest.fn() });

test('an app is ready until it closes, and its metrics show its limits and work', async () => {
  const app = await serve({ kinds, time: 'virtual', limits: { shards: 4, leaseMs: undefined } });
  await Counter.of(app, 'a').add();
  await app.advance('24h');
  expect(await app.health()).toEqual({ live: true, ready: true });
  const metrics = await app.metrics();
  expect(metrics).toMatch(/^troupe_shards_held\{group="counters\w+"\} 4$/m);
  expect(metrics).toMatch(/^troupe_commits_total\{resource="counters\w+"\} [1-9]/m);
  const closed = app.close();
  expect(await app.health()).toEqual({ live: true, ready: false, reason: 'the app is stopping' });
  await closed;
  expect(await app.health()).toMatchObject({ live: false, ready: false });
  expect(await app.metrics()).toMatch(/^troupe_ready 0$/m);
});

test.each([
  [undefined, true],
  [{ maxAgeMs: 30_000 }, false],
])(
  'with historyRetention %j, history is complete after ten minutes: %j',
  async (historyRetention, complete) => {
    await using app = await serve({ kinds, time: 'virtual', historyRetention });
    await using facts = app.facts(Counter);
    for (const _ of [1, 2]) await Counter.of(app, 'a/b c').add();
    expect((await facts.next()).value.subject).toContain('counters');
    expect((await app.history(Counter, 'a/b c')).complete).toBe(true);
    await app.advance('10m');
    await Counter.of(app, 'other').add();
    for (let step = 0; step < 60; step += 1) await app.advance('1s');
    expect((await app.history(Counter, 'a/b c')).complete).toBe(complete);
    await expect(app.history('counters' as never, 'a')).rejects.toThrow('kind must be a result of');
  },
);

test('a dead letter is listed and redelivered', async () => {
  const Flaky = counterOf(jest.fn(() => 1).mockImplementationOnce(() => JSON.parse('')));
  await using app = await serve({ kinds: [Flaky], time: 'virtual', logger: newLogger() });
  await app.actor(Flaky, 'a').send({ type: 'add' });
  await app.advance('1s');
  const { items } = await app.resource('deadletters').list();
  await app.redeliver(items[0]!.metadata.name);
  expect(await Flaky.of(app, 'a').add()).toBe(2);
  expect((await app.resource('deadletters').list()).items).toEqual([]);
});

test.each([
  [{ replicas: 0 }, 'options.replicas'],
  [{ limits: { maxPods: 1 } }, 'maxPods'],
  [{ limits: { leaseMs: 2_000 } }, 'selfFenceMs < leaseMs'],
  [{ historyRetention: { maxAgeMs: 1 } }, 'historyRetention.maxAgeMs'],
  [{ hotReload: true, time: 'virtual' }, 'options.hotReload'],
])('%j is refused', async (options, text) => {
  await expect(serve({ kinds, ...options } as never)).rejects.toThrow(text);
});

test('a web tier needs NATS', async () => {
  await expect(connectApp({ kinds, nats: undefined })).rejects.toThrow('options.nats');
});

test.each([
  ['production', { nats: 'memory' }, []],
  ['production', { time: 'virtual' as const }, []],
  ['development', { replicas: 3 }, []],
  ['development', { factRetention: {} }, ['factRetention has no effect']],
])('in memory under NODE_ENV=%s, %j warns of %j', async (mode, options, warnings) => {
  process.env.NODE_ENV = mode;
  const logger = newLogger();
  await (await serve({ kinds, logger, ...options })).close();
  expect(logger.warn.mock.calls).toEqual(warnings.map((text) => [{}, expect.stringContaining(text)]));
});

describe('a repeated warning', () => {
  test('is counted once a minute, apart from other warnings and from errors', async () => {
    const [logger, clock] = [newLogger(), new ManualClock()];
    const log = new FoldedLog(traceOf({ logger }), clock);
    const trace = log.with({});
    for (let attempt = 1; attempt <= 90; attempt += 1) {
      for (const level of ['warn', 'error'] as const) trace.log(level, 'failed', { attempt });
      if (attempt === 2) trace.with({ key: 'b' }).log('warn', 'failed', { attempt });
      await clock.advance(1_000);
    }
    log.close();
    expect(logger.warn.mock.calls.map(([fields]) => fields)).toEqual([
      { attempt: 1 },
      { attempt: 2, key: 'b' },
      { attempt: 60, repeats: 59 },
      { attempt: 90, repeats: 30 },
    ]);
    expect(logger.error).toHaveBeenCalledTimes(90);
  });

  test('from one line of code is counted for all actors, and hides no other exception', async () => {
    const take = async ({ id }: { id: string }) => {
      if (id === 'bug') throw new TypeError('a bug');
      throw new Error(`${id} is over the limit`);
    };
    const Limiter = defineHandlers({ kind: 'Limiter', state: {}, handlers: { take } });
    const [logger, onError] = [newLogger(), jest.fn()];
    const app = await serve({ kinds: [Limiter], time: 'virtual', logger, onError });
    for (const id of [...Array(30).keys(), 'bug'])
      await expect(Limiter.of(app, `${id}`).take()).rejects.toThrow();
    await app.close();
    expect(logger.warn.mock.calls.slice(9).map(([fields]) => fields)).toMatchObject([
      { message: '9 is over the limit' },
      { message: 'a bug' },
      { message: '29 is over the limit', repeats: 20 },
    ]);
    expect(onError).toHaveBeenCalledTimes(31);
  });

  test('is reported when newer ones replace it', () => {
    const logger = newLogger();
    const trace = new FoldedLog(traceOf({ logger }), new ManualClock()).with({});
    for (const number of [0, ...Array(300).keys()]) trace.log('warn', `w${number}`);
    expect(logger.warn).toHaveBeenCalledWith({ repeats: 1 }, 'w0');
  });
});

describe('hotReload', () => {
  const load = (step: number, kind?: string) =>
    serve({ kinds: [counterOf(() => step, kind)], hotReload: true, limits: { shards: 4 } });

  test('keeps the actors, and earlier handles and handlers reach the newest code', async () => {
    const first = await load(1);
    const [counter, handler] = [Counter.of(first, 'a'), first.handler({ authorize: () => true })];
    await using unrelated = await load(1, 'Other');
    expect(await counter.add()).toBe(1);
    const [second, third] = await Promise.all([load(10), load(100)]);
    await second.close();
    expect(await counter.add()).toBe(101);
    const response = await handler(new Request('http://localhost/actors/counters/a'));
    expect(await response.json()).toMatchObject({ context: { count: 101 } });
    await third.close();
    expect([(await first.health()).live, (await unrelated.health()).ready]).toEqual([false, true]);
  });

  test('calls that are made during a reload wait for the new replica', async () => {
    const first = await load(1);
    const calls: Promise<unknown>[] = [];
    let isLoading = true;
    const loading = Promise.all([load(1), load(1)]).finally(() => (isLoading = false));
    while (isLoading && calls.length < 50) {
      calls.push(
        Counter.of(first, `c${calls.length}`)
          .add()
          .catch(({ code }) => code),
      );
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
    await using _newest = (await loading)[1];
    expect(new Set(await Promise.all(calls))).toEqual(new Set([1]));
  });

  test("applies an upgrade, such as the reference's", async () => {
    const [example] = /^const scale.*?}];$/ms.exec(readFileSync('docs/reference/deploys.md', 'utf8'))!;
    const machine = createMachine({ context: { price: 3 }, on: { look: { actions: () => {} } } });
    const open = async (upgrades: []) => {
      const Item = defineKind({ kind: 'Item', machine, upgrades });
      const app = await serve({ kinds: [Item], hotReload: true, limits: { shards: 4 } });
      return { app, price: (await app.actor(Item, 'a').ask({ type: 'look' })).status.context.price };
    };
    const [before, after] = [await open([]), await open(new Function(`${example}\nreturn upgrades`)())];
    await after.app.close();
    expect([before.price, after.price]).toEqual([3, 300]);
  });

  test('continues after an edit that does not start', async () => {
    const first = await load(1);
    await Counter.of(first, 'a').add();
    await expect(serve({ kinds: [Counter, Counter], hotReload: true })).rejects.toThrow('listed twice');
    expect(await first.health()).toMatchObject({ ready: false, reason: 'the replica has stopped' });
    await using fixed = await load(10);
    expect(await Counter.of(fixed, 'a').add()).toBe(11);
  });
});
