// Each way in which code without a method starts, with each sort of stored work that calls this method.
import { defineHandlers, serve } from 'troupe/actors';
import { Replica } from '../../../library/actors/replica.ts';
import { meteredService } from '../../support/growth/service.ts';

const hang = () => new Promise(() => {});
const count = ({ state }: any) => ++state.runs;

function release(handlers: object, queries = {}): any[] {
  const Seat: any = defineHandlers({
    kind: 'Seat',
    state: { runs: 0 },
    queries: { runs: ({ state }: any) => state.runs, ...queries },
    mutations: {
      touch() {},
      hold: ({ timers }: any) => timers.set('t', '60s').added(),
      remind: ({ send, id }: any) => send(Seat, id, { delay: '60s' }).added(),
      offer: ({ send }: any) => send(Desk, 'a', { delay: '60s', onRefused: 'added' }).decline(),
    },
    handlers: { busy() {}, ...handlers },
  } as never);
  const Desk: any = defineHandlers({
    kind: 'Desk',
    state: {},
    mutations: {
      tell: ({ send }: any, delay?: string) => send(Seat, 'a', { delay }).added(),
      decline: ({ refuse }: any) => refuse('no'),
    },
    handlers: { ask: ({ call }: any) => call(Seat, 'a').added() },
  });
  return [Seat, Desk];
}

const [Seat, Desk] = release({ added: count });
const send = (api: any, type: string, kind = Seat) => api.actor(kind, 'a').send({ type });
const pause = (api: any) => api.actor(Seat, 'a').pause();

const WORK: Record<string, (api: any) => Promise<unknown>> = {
  'a timer': (api) => send(api, 'hold'),
  'a running call': (api) => send(api, 'added'),
  'a waiting call': (api) => send(api, 'busy').then(() => send(api, 'added')),
  'a delayed send': (api) => Desk.of(api, 'a').tell('60s'),
  'a delayed send to itself': (api) => send(api, 'remind'),
  'an undelivered send': (api) => pause(api).then(() => send(api, 'tell', Desk)),
  'an undelivered call': (api) => pause(api).then(() => send(api, 'ask', Desk)),
  'an onRefused': (api) => send(api, 'offer'),
};

function service() {
  const it = meteredService();
  const warnings: unknown[] = [];
  let started = 0;
  const start = (definitions: any[], hotReload = false) => {
    const name = `r${++started}`;
    const log = (level: string, text: string, fields: any) => {
      if (level === 'warn' && text.startsWith('stored work')) warnings.push(fields.methods);
    };
    const trace: any = { log, with: () => trace };
    const world = { ...it.world(name), trace };
    const options = { world, cluster: 'dev', name, definitions, credential: undefined, hotReload };
    return it.run(Replica.start({ ...options, limits: { shards: 4 } }));
  };
  const store = (sort: string) => it.run(send(it.client, 'touch').then(() => WORK[sort]!(it.client)));
  const letRun = async () => {
    await it.run(it.client.actor(Seat, 'a').resume());
    await it.clock.advance(60_000);
  };
  const outcome = async () => ({
    runs: await it.run(Seat.of(it.client, 'a').runs()),
    isListed: (await it.run(it.client.failures())).length > 0,
  });
  return { ...it, start, store, letRun, outcome, warnings };
}

describe.each(Object.keys(WORK))('with %s for a new method', (sort) => {
  test('an old replica restarts beside a canary, and the work is applied once', async () => {
    const { start, run, clock, store, letRun, outcome, warnings } = service();
    await run((await start(release({}))).stop());
    const slowly = (work: (scope: unknown) => unknown) => (scope: unknown) =>
      clock.sleep(15_000).then(() => work(scope));
    await start(release({ added: slowly(count), busy: slowly(() => {}) }));
    await store(sort);
    await start(release({}));
    await letRun();
    await clock.advance(20_000);
    expect([warnings, await outcome()]).toEqual([[['added']], { runs: 1, isListed: false }]);
  });

  const WAYS = ['a rollback', 'a hot reload'];
  // A query answers a call.
  if (sort !== 'an undelivered call') WAYS.push('a rollback to a query');

  test.each(WAYS)('%s starts, and the work is listed until a retry applies it', async (way) => {
    const { start, run, client, store, letRun, outcome, warnings } = service();
    const without = release({}, way.endsWith('query') ? { added: () => 0 } : {});
    const hotReload = way === 'a hot reload';
    if (!hotReload) await run((await start(without)).stop());
    const newer = await start(release({ added: hang, busy: hang }));
    await store(sort);
    await run(newer.stop());
    const older = await start(without, hotReload);
    await letRun();
    expect([warnings, await outcome()]).toEqual([[['added']], { runs: 0, isListed: true }]);
    await run(older.stop());
    await start([Seat, Desk]);
    await run(client.actor(sort === 'an undelivered call' ? Desk : Seat, 'a').retry());
    expect(await outcome()).toEqual({ runs: 1, isListed: false });
  });
});

test('a rollback starts after many releases, and a new release without the method is still refused', async () => {
  const { start, run, store, warnings } = service();
  await run((await start(release({}))).stop());
  for (const name of 'abcde') await run((await start(release({ added: count, [name]: count }))).stop());
  await start([Seat, Desk]);
  await store('a timer');
  await expect(start(release({ renamed: count }))).rejects.toThrow('calls the method "added": a timer');
  await start(release({}));
  expect(warnings).toEqual([['added']]);
});

test('serve with hotReload starts after a rename, and its warning names the work', async () => {
  const warn = jest.fn();
  const logger = { debug() {}, info() {}, warn, error() {} };
  const load = (kinds: any[]) => serve({ kinds, hotReload: true, logger, limits: { shards: 4 } });
  await using first = await load([Seat, Desk]);
  await Seat.of(first, 'a').hold();
  await using app = await load(release({ renamed: count }));
  expect(await Seat.of(app, 'a').runs()).toBe(0);
  expect(warn).toHaveBeenCalledWith(
    expect.objectContaining({ kind: 'Seat', work: [expect.stringContaining('"added": a timer')] }),
    expect.stringContaining('this release lacks'),
  );
});

test.each([0, 5, 50, 500])('a replica that stops %i ms after a deploy leaves no retry', async (afterMs) => {
  const { start, stop, run, client, clock } = meteredService();
  await run(start([Seat, Desk]));
  await run(send(client, 'touch'));
  await run(client.close().then(stop));
  await clock.until(
    start(release({ renamed: count }))
      .then(() => (afterMs > 0 ? clock.sleep(afterMs) : undefined))
      .then(stop),
  );
  await clock.advance(100);
  expect(clock.untilNextMs).toBeUndefined();
});
