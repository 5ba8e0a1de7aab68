// A refusal is a decision: its caller gets the reason, and nothing reports a bug.
import { askActor, defineHandlers, defineKind, refuse as refuseAction, serve } from 'troupe/actors';
import { remoteActor } from 'troupe/browser';
import { assign, createMachine, setup } from 'xstate';
import { PER_KIND } from '../../../actors/user-kinds/dead-letters/retention.ts';
import { injectLimits } from '../../support/limits.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';

const REFUSED = { code: 'CONFLICT', message: 'no funds', details: { refused: true } };

const Door = defineKind({
  kind: 'Door',
  machine: createMachine({ on: { open: { actions: refuseAction('it is locked') } } }),
});

async function start(retry?: object) {
  const [runs, reports]: [number[], unknown[]] = [[], []];
  const Wallet: any = defineHandlers({
    kind: 'Wallet',
    state: { cents: 10 },
    retry,
    inputs: unchecked('statement', 'pay', 'credit', 'relay', 'forward', 'uncaught', 'misuse'),
    queries: { statement: ({ refuse }) => refuse('no funds') },
    handlers: {
      async pay({ state, send, attempt, refuse }, cents: number) {
        runs.push(attempt);
        state.cents -= cents;
        (send(Wallet, 'shop') as any).credit(cents);
        if (state.cents < 0) refuse('no funds');
      },
      credit: async ({ state }, cents: number) => (state.cents += cents),
      relay: ({ call }, type: string) =>
        (call(Wallet, 'ada') as any)
          [type](99)
          .catch(({ code, message, details }: any) => ({ code, message, details })),
      forward: async ({ send }) => void (send(Wallet, 'ada') as any).pay(99),
      uncaught: ({ call }) => (call(Wallet, 'ada') as any).pay(99),
      async misuse({ state }, how: string) {
        state.cents = 0;
        if (how === 'throws') throw refuseAction('no funds');
        return refuseAction('no funds');
      },
    },
  });
  const invoke = {
    src: 'pay',
    input: { id: 'ada', event: { type: 'pay', input: 99 } },
    onError: { target: 'declined', actions: assign({ error: ({ event }: any) => event.error }) },
  };
  const states = { new: { on: { pay: 'paying' } }, paying: { invoke }, declined: {} };
  const machine = setup({ actors: { pay: askActor(Wallet) } }).createMachine({
    initial: 'new',
    states,
  } as any);
  const Order = defineKind({ kind: 'Order', machine });
  const report = (...args: unknown[]) => void reports.push(args);
  const logger = { debug() {}, info() {}, warn: report, error: report };
  const app = await serve({ kinds: [Wallet, Order, Door], time: 'virtual', logger, onError: report });
  const of = (id: string) => Wallet.of(app, id);
  return { app, Wallet, Order, of, runs, reports, [Symbol.asyncDispose]: () => app.close() };
}

describe.each([undefined, { attempts: 3 }])('with retry %j', (retry) => {
  test('a refusal is final, changes and sends nothing, and is not reported', async () => {
    await using site = await start(retry);
    const { app, Wallet, of, runs, reports } = site;
    await expect(of('ada').pay(99, { requestId: 'r' })).rejects.toMatchObject(REFUSED);
    await expect(of('ada').pay(99, { requestId: 'r' })).rejects.toMatchObject(REFUSED);
    await app.advance('1m');
    expect(runs).toEqual([1]);
    expect((await app.actor(Wallet, 'ada').get()).status).toEqual({ phase: 'idle', state: { cents: 10 } });
    await expect(app.actor(Wallet, 'shop').get()).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect(JSON.stringify(await app.history(Wallet, 'ada'))).not.toContain('no funds');
    expect((await app.resource('deadletters').list()).items).toEqual([]);
    expect(reports).toEqual([]);
  });

  test("a client's and an actor's refused send are listed, and are not reported as bugs", async () => {
    await using site = await start(retry);
    const { app, Wallet, of, reports } = site;
    await app.actor(Wallet, 'ada').send({ type: 'pay', input: 99 });
    await of('bob').forward();
    await app.advance('1m');
    const letters = (await app.resource('deadletters').list()).items.map(({ spec }: any) => spec);
    expect(letters.map(({ origin }: any) => origin).sort()).toEqual(['actor', 'client']);
    for (const letter of letters)
      expect(letter).toMatchObject({ code: 'CONFLICT', message: 'no funds', type: 'pay', final: 'Refused' });
    expect(await app.failures()).toMatchObject([{ reason: 'Refused', messages: 2, needsReview: true }]);
    expect(reports).toEqual([]);
  });
});

test('a query, call and askActor get the reason', async () => {
  await using site = await start();
  const { app, Order, of, reports } = site;
  await expect(of('ada').statement()).rejects.toMatchObject(REFUSED);
  for (const type of ['pay', 'statement']) expect(await of('bob').relay(type)).toMatchObject(REFUSED);
  const order: any = await app.actor(Order, 'a').ask({ type: 'pay' }, { until: 'declined' });
  expect(order.status.context.error).toMatchObject(REFUSED);
  expect((await app.resource('deadletters').list()).items).toEqual([]);
  expect(reports).toEqual([]);
});

test("another actor's refusal that a handler does not catch is its exception", async () => {
  await using site = await start();
  await expect(site.of('bob').uncaught()).rejects.toMatchObject({ code: 'STEP_FAILED', message: 'no funds' });
});

test.each(['throws', 'returns'])("a handler that %s a machine's refuse fails, and says why", async (how) => {
  await using site = await start();
  await expect(site.of('ada').misuse(how)).rejects.toThrow('take refuse from the first argument');
  expect(await site.of('ada').credit(0)).toBe(10);
});

test('a page gets the reason of a handler, a query and a machine, as OpenAPI describes it', async () => {
  await using site = await start();
  const handler = site.app.handler({ authorize: () => true });
  const fetch = (url: string, init?: RequestInit) => handler(new Request(url, init));
  const page = (path: string): any => remoteActor(`http://site.test/actors/${path}`, { fetch });
  const shown = { name: 'RemoteError', code: 'CONFLICT', status: 409, refused: true, applied: false };
  for (const type of ['pay', 'statement'])
    await expect(page('wallets/ada').ask({ type, input: 99 })).rejects.toMatchObject({
      ...shown,
      message: 'no funds',
    });
  for (const verb of ['ask', 'send'])
    await expect(page('doors/a')[verb]({ type: 'open' })).rejects.toMatchObject({
      ...shown,
      message: 'it is locked',
    });
  const unhandled = await page('doors/a')
    .ask({ type: 'close' })
    .catch((error: unknown) => error);
  expect([unhandled.code, unhandled.refused]).toEqual(['CONFLICT', undefined]);
  const { paths, components }: any = await (await fetch('http://site.test/actors/openapi.json')).json();
  expect(Object.keys(paths['/wallets/{id}/ask'].post.responses)).toContain('409');
  expect(components.schemas.Error.properties.refused.type).toBe('boolean');
});

test.each([{ count: 2 }, { bytes: 25_000 }])(
  "the limit %j deletes the oldest refusals of clients' sends, and no other dead letter",
  async (limit) => {
    injectLimits(PER_KIND, limit);
    let isBroken = true;
    const Auction: any = defineHandlers({
      kind: 'Auction',
      state: {},
      schedules: { hourly: { cron: '0 * * * *', event: { type: 'bid', input: 'schedule' } } },
      mutations: {
        bid: ({ refuse }, who: string) => refuse(who.trim()),
        start({ send, timers }) {
          timers.set('bid', '1s').bid('timer');
          (send(Auction, 'a') as any).bid('actor');
        },
        mended: ({ refuse }) => (isBroken ? JSON.parse('') : refuse('redelivery')),
      },
      handlers: { slowBid: async ({ refuse }, who: string) => refuse(who.trim()) },
    });
    const quiet = { debug() {}, info() {}, warn() {}, error() {} };
    await using own = await serve({ kinds: [Auction], time: 'virtual', logger: quiet });
    const actor: any = own.actor(Auction, 'a');
    await actor.send({ type: 'start' });
    await actor.send({ type: 'mended' });
    await own.advance('1h');
    isBroken = false;
    await actor.retry().catch(() => {});
    for (const [index, type] of ['bid', 'slowBid', 'bid', 'slowBid', 'bid'].entries()) {
      await actor.send({ type, input: `client ${index}`.padEnd(10_000) });
      await own.advance('2s');
    }
    const { items } = await own.resource('deadletters').list();
    expect(new Set(items.map(({ spec }: any) => spec.message))).toEqual(
      new Set(['actor', 'timer', 'schedule', 'redelivery', 'client 3', 'client 4']),
    );
  },
);

describe("the limits on clients' sends", () => {
  async function afterFourSends(type: string, options = {}) {
    injectLimits(PER_KIND, { count: 2 });
    const Lot = defineHandlers({
      kind: 'Lot',
      state: {},
      mutations: { open() {}, bid: ({ refuse }) => refuse('too low') },
      ...options,
    });
    const quiet = { debug() {}, info() {}, warn() {}, error() {} };
    const own = await serve({ kinds: [Lot], time: 'virtual', logger: quiet });
    const actor: any = own.actor(Lot, 'a');
    for (const one of ['open', type, type, type, type]) await actor.send({ type: one });
    const letters = async () => {
      await own.advance('3s');
      return (await own.resource('deadletters').list()).items;
    };
    return Object.assign(own, { letters });
  }

  test('apply to a method that does not exist', async () => {
    await using own = await afterFourSends('unknown');
    expect(await own.letters()).toHaveLength(2);
    expect(await own.failures()).toHaveLength(1);
  });

  test.each(['bid', 'unknown'])('spare "%s" for a deadLetterRetention that is set', async (type) => {
    await using own = await afterFourSends(type, { deadLetterRetention: '2h' });
    expect(await own.letters()).toHaveLength(4);
    await own.advance('4h');
    expect(await own.letters()).toHaveLength(2);
  });

  test('spare refusals in the form of 0.6.0', async () => {
    await using own = await afterFourSends('bid');
    const { spec } = (await own.letters())[0]!;
    for (const name of ['a', 'b', 'c'])
      await own.resource('deadletters').create({ metadata: { name }, spec });
    expect(await own.letters()).toHaveLength(5);
  });
});
