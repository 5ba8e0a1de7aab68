// A call that fails has one end: its sender gets the error, or it is listed.

import { defer, defineHandlers, defineKind, refuse as refuseAction, serve } from 'troupe/actors';
import { assign, createMachine, fromPromise } from 'xstate';
import { unchecked } from '../../support/unchecked-inputs.ts';
import { startKinds } from '../../support/user-kinds.ts';

async function start() {
  const bank = { isDown: true, gate: Promise.resolve() as Promise<unknown>, open: () => {} };
  const hold = () => {
    bank.gate = new Promise<void>((resolve) => (bank.open = resolve));
  };
  const book = ({ state, refuse, dueAt }: any, cents: number) => {
    if (bank.isDown) throw new Error('the bank is down');
    if (cents < 0) refuse('closed');
    state.booked.push(dueAt ?? cents);
  };
  const Door = defineKind({
    kind: 'Door',
    machine: createMachine({
      initial: 'busy',
      on: { open: { actions: refuseAction('locked') }, knock: { actions: refuseAction('locked') } },
      states: { busy: { on: { knock: { actions: defer() } }, after: { 500: 'idle' } }, idle: {} },
    }),
  });
  const Account: any = defineHandlers({
    kind: 'Account',
    state: { booked: [] as unknown[] },
    inputs: unchecked('now', 'book', 'note', 'pass', 'plan', 'pay', 'wait'),
    queries: { now: ({ now }) => now },
    mutations: {
      book,
      note: ({ state }, what: unknown) => void state.booked.push(what),
      pass({ send }, { method, input, options, isDoor }: any) {
        (send(isDoor ? Door : Account, 'a', options) as any)[method](input);
      },
      plan: ({ timers }, { method, at }: any) => (timers.set('t', new Date(at)) as any)[method](1),
    },
    handlers: {
      async pay(scope, cents: number) {
        await (scope.call(Account, 'debits') as any).note(cents);
        await bank.gate;
        book(scope, cents);
      },
      wait: async () => void (await bank.gate),
    },
  });
  const Shop: any = defineHandlers({
    kind: 'Shop',
    state: {},
    retry: { timeoutMs: 300 },
    handlers: { buy: ({ call }) => (call(Account, 'a') as any).pay(30) },
  });
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const app = await serve({ kinds: [Account, Shop, Door], time: 'virtual', logger });
  const booked = async (id = 'a') => ((await app.actor(Account, id).get()) as any).status.state.booked;
  const listed = async () => {
    await app.advance('2s');
    // sagas.long.spec.ts covers the entries for review.
    return (await app.failures())
      .filter(({ reason }) => reason !== 'PartlyApplied')
      .map(({ name, reason, messages }) => `${messages} ${name} ${reason}`);
  };
  const repair = async () => {
    bank.isDown = false;
    await app.actor(Account, 'a').retry();
    await app.advance('1s');
  };
  const handler = app.handler({ authorize: () => true });
  const post = (query: string, signal?: AbortSignal, headers = {}) => {
    const body = JSON.stringify({ type: 'pay', input: 30 });
    const init = {
      method: 'POST',
      body,
      signal,
      headers: { 'content-type': 'application/json', ...headers },
    };
    return handler(new Request(`http://app.test/actors/accounts/a/ask${query}`, init));
  };
  const [a, b] = ['a', 'b'].map((id) => Account.of(app, id));
  const parts = { app, Account, Shop, a, b, bank, hold, booked, listed, repair, post };
  return { ...parts, [Symbol.asyncDispose]: () => app.close() };
}

type Caller = (site: Awaited<ReturnType<typeof start>>, signal?: AbortSignal) => Promise<unknown>;
const PAY = { type: 'pay', input: 30 };

test.each<[string, Caller, string?]>([
  ['withinMs', ({ a }) => a.pay(30, { withinMs: 200 })],
  ['a signal', ({ a }, signal) => a.pay(30, { signal })],
  ['the timeout of an ask', ({ app, Account }) => app.actor(Account, 'a').ask(PAY), '2m'],
  ['a closed HTTP request', ({ post }, signal) => post('', signal)],
  ['a closed HTTP request with until', ({ post }, signal) => post('?until=returned', signal)],
  ['respond-async', ({ post }) => post('?until=returned', undefined, { prefer: 'respond-async' })],
  ['the timeout of a calling handler', ({ app, Shop }) => Shop.of(app, 's').buy()],
])('a handler that fails after %s has ended the wait is kept', async (_, caller, time = '500ms') => {
  await using site = await start();
  const leaving = new AbortController();
  site.hold();
  caller(site, leaving.signal).catch(() => {});
  await site.app.advance(time);
  leaving.abort();
  site.bank.open();
  expect(await site.listed()).toEqual(['1 pay STEP_FAILED']);
  await site.repair();
  expect([await site.booked(), await site.booked('debits'), await site.listed()]).toEqual([[30], [30], []]);
});

test.each(['pay', 'book'])(
  'a queued call of %s that fails after its caller has left is kept',
  async (method) => {
    await using site = await start();
    const leaving = new AbortController();
    site.hold();
    void site.a.wait();
    site.a[method](30, { signal: leaving.signal }).catch(() => {});
    await site.app.advance('500ms');
    leaving.abort();
    site.bank.open();
    expect(await site.listed()).toEqual([`1 ${method} STEP_FAILED`]);
    await site.repair();
    expect(await site.booked()).toEqual([30]);
  },
);

test.each<[string, Caller]>([
  ['a method', ({ a }) => a.pay(30)],
  ['a mutation', ({ a }) => a.book(30)],
  ['an ask', ({ app, Account }) => app.actor(Account, 'a').ask(PAY)],
  ['a handler', ({ app, Shop }) => Shop.of(app, 's').buy()],
  [
    'a client without the definition',
    ({ app, Account }) => app.actor({ kind: { ...Account.kind, functions: undefined } }, 'a').ask(PAY),
  ],
])('an error that %s has got is neither kept nor retried', async (_, caller) => {
  await using site = await start();
  site.hold();
  const outcome = caller(site).catch((error) => [error.code, error.details.letter]);
  await site.app.advance('200ms');
  site.bank.open();
  expect(await site.listed()).toEqual([]);
  expect(await outcome).toEqual(['STEP_FAILED', undefined]);
  await site.repair();
  expect(await site.booked()).toEqual([]);
});

test.each(['before', 'with', 'after'])('a repeat %s a retry leads to one booking', async (when) => {
  await using site = await start();
  const pay = () =>
    site.a.pay(30, { requestId: 'r', withinMs: 200 }).then(
      () => 'paid',
      (error: any) => error.code,
    );
  site.hold();
  void pay();
  await site.app.advance('500ms');
  site.bank.open();
  expect(await site.listed()).toHaveLength(1);
  if (when === 'after') await site.repair();
  const [code] = await Promise.all([pay(), when === 'with' && site.repair()]);
  await site.repair();
  expect(
    { before: ['STEP_FAILED'], with: ['STEP_FAILED', 'TIMEOUT', 'paid'], after: ['paid'] }[when],
  ).toContain(code);
  expect(await site.booked()).toEqual(code === 'STEP_FAILED' ? [] : [30]);
  expect(await pay()).toBe('paid');
  expect([await site.booked(), await site.listed()]).toEqual([[30], []]);
});

test.each([false, true])(
  'the call of a process that dies with its error is kept; replica crashes: %s',
  async (crashes) => {
    const Payout = defineHandlers({
      kind: 'Payout',
      state: {},
      handlers: { pay: () => Promise.reject(new Error('down')) },
    });
    const it = await startKinds(Payout);
    const request = { body: { type: 'pay' }, options: { requestId: 'r' }, isCall: true };
    const asked = it.api.raw.ask(
      'ask',
      { plural: Payout.kind.plural, namespace: 'default', name: 'a' },
      request,
    );
    await it.run(asked.catch(() => crashes && it.service.crash()));
    if (crashes) await it.serve('s2');
    await it.world.clock.advance(15_000);
    expect(await it.run(it.api.failures())).toMatchObject([{ name: 'pay', messages: 1 }]);
    const repeated = Payout.of(it.api, 'a').pay(undefined, { requestId: 'r' });
    expect(await it.run(repeated.catch((error) => error.code))).toBe('STEP_FAILED');
    expect(await it.run(it.api.failures())).toEqual([]);
  },
);

test('a send that was answered with false is listed, and retry skips it', async () => {
  let isBroken = true;
  const src = fromPromise(async () => (isBroken ? Promise.reject(new Error('a bug')) : undefined));
  const credit = { actions: assign({ cents: 100 }) };
  const machine = createMachine({ context: { cents: 0 }, invoke: { src }, on: { credit } } as any);
  const Till = defineKind({ kind: 'Till', machine });
  await using app = await serve({
    kinds: [Till],
    time: 'virtual',
    logger: { ...console, warn() {}, error() {} },
  });
  const till = app.actor(Till, 't');
  await till.apply({} as never);
  await app.advance('1s');
  expect(await till.send({ type: 'credit' })).toBe(false);
  await app.advance('1s');
  isBroken = false;
  expect(await till.retry()).toMatchObject({ work: 1, messages: 0, skipped: 1 });
  expect((await till.get()).status).toMatchObject({ context: { cents: 0 } });
  expect(await app.failures()).toMatchObject([{ name: 'credit', needsReview: true }]);
});

describe.each([
  { method: 'book', input: -1, reason: 'closed' },
  { method: 'pay', input: -1, reason: 'closed' },
  { method: 'open', input: { at: 1 }, reason: 'locked', isDoor: true },
  { method: 'knock', input: { at: 1 }, reason: 'locked', isDoor: true },
])('a refused send of $method', ({ isDoor, ...sent }) => {
  const to = { kind: `${isDoor ? 'doors' : 'accounts'}.actors.troupe.dev`, namespace: 'default', id: 'a' };

  test.each(['at once', 'after a delay', 'behind a handler', 'after a retry'])(
    'reaches onRefused %s',
    async (when) => {
      await using site = await start();
      site.bank.isDown = when === 'after a retry';
      if (when === 'behind a handler') site.hold();
      void site.a.wait();
      await site.b.pass({
        ...sent,
        isDoor,
        options: { onRefused: 'note', delay: when === 'after a delay' ? 100 : 0 },
      });
      await site.app.advance('1s');
      site.bank.open();
      await site.repair();
      expect(await site.listed()).toEqual([]);
      expect(await site.booked('b')).toEqual([{ to, ...sent }]);
    },
  );

  test('is listed without onRefused', async () => {
    await using site = await start();
    site.bank.isDown = false;
    await site.b.pass({ ...sent, isDoor });
    expect(await site.listed()).toEqual([`1 ${sent.method} Refused`]);
  });
});

test('onRefused must name a method of the sender', async () => {
  await using site = await start();
  const sent = site.b.pass({ method: 'book', options: { onRefused: 'refund' } });
  await expect(sent).rejects.toThrow('"refund" is neither a mutation nor a handler of Account');
});

test.each([
  ['book', 1_000],
  ['pay', 1_000],
  ['book', -86_400_000],
])("a timer's call of %s that is due in %i ms keeps that time through two retries", async (method, ms) => {
  await using site = await start();
  const at = Math.round(await site.a.now()) + ms;
  await site.a.plan({ method, at });
  await site.app.advance('2s');
  await site.app.actor(site.Account, 'a').retry();
  expect(await site.listed()).toHaveLength(1);
  await site.repair();
  expect(await site.booked()).toEqual([at]);
});

test('the late run of a schedule knows when it was due', async () => {
  const schedules = { bill: { cron: '* * * * *', event: { type: 'bill' } } } as const;
  const seen: unknown[] = [];
  const mutations = { bill: ({ dueAt }: any) => void seen.push(dueAt) };
  const machine = createMachine({ on: { bill: { actions: ({ event }) => seen.push(event.dueAt) } } });
  const kinds: any[] = [
    defineHandlers({ kind: 'Plan', state: {}, queries: { now: ({ now }) => now }, mutations, schedules }),
    defineKind({ kind: 'Lease', machine, schedules }),
  ];
  await using app = await serve({ kinds, time: 'virtual' });
  await app.advance(61_000 - ((await kinds[0].of(app, 'a').now()) % 60_000));
  const actors = kinds.map((kind) => app.actor(kind, 'a'));
  const dueAt = Math.ceil((await kinds[0].of(app, 'a').now()) / 60_000) * 60_000;
  for (const actor of actors) await actor.send({ type: 'bill' }).then(() => actor.pause());
  await app.advance('90s');
  for (const actor of actors) await actor.resume();
  await app.advance('1s');
  expect([...new Set(seen)]).toEqual([undefined, dueAt]);
  expect(seen.slice(-2)).toEqual([dueAt, dueAt]);
});
