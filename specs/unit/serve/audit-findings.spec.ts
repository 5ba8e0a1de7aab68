// The smallest forms of faults that need several features at once. The audit's seeds change, and these do not.
import { assign, createMachine, fromPromise, sendTo } from 'xstate';
import { CREATE } from '../../../actors/runtime/index.ts';
import { actorOf, askActor, defineHandlers, defineKind, serve } from '../../../library/actors/index.ts';
import { encode } from '../../../messaging/envelope.ts';
import { meteredService } from '../../support/growth/service.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

afterEach(() => jest.restoreAllMocks());

test('retry of a failed machine makes the scheduled run that was due meanwhile', async () => {
  const work = jest.fn(async () => {}).mockRejectedValueOnce(new Error('no tariff'));
  const Plan: any = defineKind({
    kind: 'Plan',
    schedules: { bill: { cron: '0 * * * *', event: { type: 'bill' } } },
    machine: createMachine({
      context: { hours: [] },
      invoke: { src: fromPromise(() => work()) },
      on: {
        start: {},
        bill: {
          actions: assign(({ context, event }: any) => ({
            hours: [...context.hours, new Date(event.dueAt).getUTCHours()],
          })),
        },
      },
    } as any),
  } as any);
  await using app = await serve({ kinds: [Plan], time: 'virtual', logger });
  const plan: any = app.actor(Plan, 'a');
  await plan.apply({});
  await app.advance('150m');
  await plan.retry();
  await app.advance('1h');
  expect((await plan.get()).status.context.hours).toEqual([1, 3]);
});

test('a read shows an edit of handlers while no replica runs their kind', async () => {
  const kindOf = (kind: string) =>
    defineHandlers({ kind, state: { cents: 0, name: 'ada' }, mutations: { open() {} } });
  const Wallet = kindOf('Wallet');
  const Other = kindOf('Other');
  const { client, run, start, stop } = meteredService();
  await run(start([Wallet]));
  await run(Wallet.of(client, 'a').open());
  // The other kind is known already, so the release that drops Wallet adds nothing.
  await run(start([Wallet, Other]).then(stop));
  await run(start([Other]).then(stop));
  await run(client.actor(Wallet, 'a').edit({ context: { state: { cents: 5 } } }));
  expect((await run(client.actor(Wallet, 'a').get())).status.state).toEqual({ cents: 5, name: 'ada' });
});

test.each(['retry', 'repeat'])(
  "a former owner's late copy of a dead letter is not stored after a %s",
  async (end) => {
    let isFixed = false;
    const Wallet = defineHandlers({
      kind: 'Wallet',
      state: {},
      handlers: {
        async pay(): Promise<void> {
          await clock.sleep(3_000);
          if (!isFixed) throw new Error('no bank');
        },
      },
    });
    const { client, clock, replicas, run, start } = meteredService();
    await run(start([Wallet]));
    const { router } = replicas[0]!.replica.source as any;
    const ask = jest.spyOn(router, 'ask');
    const pay = (withinMs = 100) =>
      run(
        Wallet.of(client, 'a')
          .pay(undefined, { requestId: 'p', withinMs })
          .catch(({ code }) => code),
      );
    expect(await pay()).toBe('TIMEOUT');
    isFixed = true;
    if (end === 'repeat') expect(await pay(10_000)).toBeUndefined();
    else expect(await run(client.actor(Wallet, 'a').retry())).toMatchObject({ messages: 1 });
    await run(router.ask(...ask.mock.calls.find(([, event]: any) => event.type === CREATE)!));
    expect(await run(client.failures())).toEqual([]);
  },
);

test("an effect's result waits for room in a full mailbox", async () => {
  const { client, clock, run, start } = meteredService();
  const mail = jest.fn(() => clock.sleep(1).then(() => ({ type: 'mailed' })));
  const Letter: any = defineKind({
    kind: 'Letter',
    limits: { mailbox: 1 },
    effects: { mail },
    machine: createMachine({
      initial: 'mailing',
      states: { mailing: { entry: 'mail', on: { mailed: 'done' } }, done: {} },
    } as any),
  } as any);
  await run(start([Letter]));
  const letter: any = client.actor(Letter, 'a');
  const add = (ms: number) =>
    clock.sleep(ms).then(() => letter.patch({ metadata: { labels: { at: `${ms}` } } }));
  await run(letter.apply({}).then(() => Promise.all([0, 0.2, 0.4].map(add))));
  expect((await run<any>(letter.get())).status.phase).toBe('done');
  expect(mail).toHaveBeenCalledTimes(1);
});

test("a plain client's failed call is listed if the error does not reach the host that asks for it", async () => {
  const Wallet = defineHandlers({
    kind: 'Wallet',
    state: {},
    handlers: { pay: () => Promise.reject(new Error('no bank')) },
  });
  const Other = defineHandlers({ kind: 'Other', state: {}, mutations: { open() {} } });
  const { client, network, run, start, world } = meteredService();
  await run(start([Wallet]));
  await run(start([Other]));
  network.faults = {
    onMessage: (from, to, subject) =>
      from === 'r1' && to === 'r2' && subject.startsWith('_INBOX') ? 'drop' : 'deliver',
  };
  const { bus } = world('tool');
  const pay = (id: string) =>
    bus.request(`troupe.dev.api.ask.wallets.default.${id}`, encode({ type: 'pay' }), { timeoutMs: 60_000 });
  const replies = await run(Promise.all([...'abcdefgh'].map(pay)));
  network.faults = {};
  const unanswered = replies.filter(({ headers }) => headers['Nats-Service-Error-Code'] === '504');
  expect(await run(client.failures())).toMatchObject([{ messages: unanswered.length }]);
});

const Till: any = defineHandlers({
  kind: 'Till',
  state: { cents: 0 },
  mutations: {
    take({ state, refuse }, cents: number) {
      if (cents < 0) refuse('not an amount');
      state.cents += cents;
      return state.cents;
    },
  },
});

describe.each([undefined, { attempts: 2 }])('with the retry policy %j', (retry) => {
  test.each([
    [0, 'CONFLICT', [0, 0]],
    [50, undefined, [20, 30]],
  ])('a handler that calls after an edit to %d cents decides again', async (cents, code, balances) => {
    const { client, clock, run, start } = meteredService();
    const Wallet: any = defineHandlers({
      kind: 'Wallet',
      state: { cents: 100 },
      retry,
      handlers: {
        async pay({ state, call, refuse }: any) {
          if (state.cents < 30) refuse('too poor');
          await clock.sleep(1_000);
          await call(Till, 't').take(30);
          state.cents -= 30;
        },
      },
    });
    await run(start([Wallet, Till]));
    const wallet: any = client.actor(Wallet, 'a');
    const edited = clock.sleep(500).then(() => wallet.edit({ context: { state: { cents } } }));
    const paid = Wallet.of(client, 'a')
      .pay()
      .catch((error: any) => error.code);
    expect(await run(edited.then(() => paid))).toBe(code);
    const { status } = await run<any>(wallet.get());
    expect([status.state.cents, await run(Till.of(client, 't').take(0))]).toEqual(balances);
  });
});

describe('work that fails while its call is on its way', () => {
  let hasFailed = false;
  const KINDS: Record<string, any> = {
    handler: defineHandlers({
      kind: 'Wallet',
      state: { told: '' },
      retry: { attempts: 1, timeoutMs: 1_000 },
      handlers: {
        async pay({ state, call }: any, cents: number) {
          state.told = await call(Till, 't')
            .take(cents)
            .then(
              () => 'paid',
              ({ code }: any) => code,
            );
        },
      },
    }),
    machine: defineKind({
      kind: 'Wallet',
      status: ({ context }: any) => ({ state: context }),
      machine: createMachine({
        context: { told: '' },
        initial: 'idle',
        states: {
          idle: { on: { pay: 'paying' } },
          paying: {
            invoke: [
              {
                src: askActor(Till),
                input: ({ event }: any) => ({ id: 't', event: { type: 'take', input: event.input } }),
                onDone: { actions: assign({ told: 'paid' }) },
                onError: { actions: assign({ told: ({ event }: any) => event.error.code }) },
              },
              { src: fromPromise(async () => hasFailed || Promise.reject(new Error('no receipt'))) },
            ],
          },
        },
      } as any),
    } as any),
  };

  test.each(
    Object.keys(KINDS).flatMap((sort) => [[sort, 30, 'paid'] as const, [sort, -1, 'CONFLICT'] as const]),
  )('as a %s that pays %d, gets the outcome after retry', async (sort, input, told) => {
    hasFailed = false;
    await using app = await serve({ kinds: [KINDS[sort], Till], time: 'virtual', logger });
    const [wallet, till]: any[] = [app.actor(KINDS[sort], 'a'), app.actor(Till, 't')];
    await till.apply({});
    await till.pause();
    await wallet.send({ type: 'pay', input });
    await app.advance('5s');
    hasFailed = true;
    await till.resume();
    await app.advance('30s');
    expect((await wallet.get()).status.state).toEqual({ told: '' });
    await wallet.retry();
    await app.advance('5s');
    expect((await wallet.get()).status.state).toEqual({ told });
    expect(await Till.of(app, 't').take(0)).toBe(Math.max(0, input));
  });
});

test('retry never applies a message whose failure a later state has handled', async () => {
  const { client, clock, replicas, run, start } = meteredService();
  let isFixed = false;
  const take = assign(() => (isFixed ? { paid: 1 } : JSON.parse('no bank')));
  const Bank: any = defineKind({
    kind: 'Bank',
    machine: createMachine({ context: { paid: 0 }, on: { take: { actions: take } } } as any),
  } as any);
  const Order: any = defineKind({
    kind: 'Order',
    machine: createMachine({
      initial: 'paying',
      states: {
        paying: { entry: sendTo(actorOf(Bank, 'b') as any, { type: 'take' }), after: { 500: 'waiting' } },
        waiting: { on: { 'outbox.failed': 'refunded' } },
        refunded: {},
      },
    } as any),
  } as any);
  await run(start([Bank, Order]));
  const { router } = replicas[0]!.replica.source as any;
  const ask = router.ask.bind(router);
  jest.spyOn(router, 'ask').mockImplementation(async (to: any, ...rest: unknown[]) => {
    if (to.plural.startsWith('deadletters')) await clock.sleep(1_000);
    return ask(to, ...rest);
  });
  await run(
    client
      .actor(Order, 'o')
      .apply({})
      .then(() => clock.sleep(3_000)),
  );
  isFixed = true;
  expect(await run(client.actor(Bank, 'b').retry())).toMatchObject({ messages: 1 });
  expect((await run<any>(client.actor(Order, 'o').get())).status.phase).toBe('waiting');
});

test.each([0, 1])('a cycle through a deleted actor ends, with %d sends before the call', async (sends) => {
  const { client, clock, run, start } = meteredService();
  const Peer: any = defineHandlers({
    kind: 'Peer',
    state: { told: '' },
    mutations: { note() {} },
    handlers: {
      greet: ({ call }: any) => call(Peer, 'b').answer(),
      async work({ send }: any) {
        await clock.sleep(2_000);
        if (sends) send(Peer, 'a').note();
      },
      async answer({ state, call }: any) {
        state.told = await call(Peer, 'a')
          .note()
          .catch(({ code }: any) => code);
      },
    },
  });
  await run(start([Peer]));
  const [a, b]: any[] = [client.actor(Peer, 'a'), client.actor(Peer, 'b')];
  const deleted = Promise.all([b.send({ type: 'work' }), a.send({ type: 'greet' })])
    .then(() => clock.sleep(500))
    .then(() => a.delete());
  await run(deleted.then(() => clock.sleep(30_000)));
  expect((await run<any>(b.get())).status).toMatchObject({ phase: 'idle', state: { told: 'CONFLICT' } });
  // The handler of the deleted actor is kept too.
  expect(await run(client.failures())).toHaveLength(sends + 1);
  await expect(run(a.get())).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('a dead letter that is on its way at a forced deletion is not kept if its caller gets the error', async () => {
  const { client, clock, replicas, run, start } = meteredService();
  const Wallet = defineHandlers({
    kind: 'Wallet',
    state: {},
    handlers: { pay: () => clock.sleep(500).then(() => Promise.reject(new Error('no bank'))) },
  });
  await run(start([Wallet]));
  const { router } = replicas[0]!.replica.source as any;
  const ask = router.ask.bind(router);
  const delays = [4_000];
  jest.spyOn(router, 'ask').mockImplementation(async (to: any, ...rest: unknown[]) => {
    if (to.plural.startsWith('deadletters')) await clock.sleep(delays.pop() ?? 0);
    return ask(to, ...rest);
  });
  const pay = (withinMs: number) =>
    Wallet.of(client, 'a')
      .pay(undefined, { requestId: 'p', withinMs })
      .catch(({ code }) => code);
  const repeated = pay(100)
    .then(() => clock.sleep(2_000))
    .then(() => client.actor(Wallet, 'a').forceDelete())
    .then(() => pay(1_000));
  expect(await run(repeated)).toBe('STEP_FAILED');
  expect(await run(clock.sleep(5_000).then(() => client.failures()))).toEqual([]);
});

test('two calls that fail at about the same time are each applied once by retry', async () => {
  const { client, clock, run, start } = meteredService();
  let isFixed = false;
  const Wallet: any = defineHandlers({
    kind: 'Wallet',
    state: { runs: 0 },
    handlers: {
      async credit({ state }: any, ms: number) {
        await clock.sleep(100 + ms);
        state.runs += isFixed ? 1 : JSON.parse('no bank');
      },
      pay: ({ call }: any, ms: number) =>
        Promise.all([call(Wallet, `a${ms}`).credit(0), call(Wallet, `b${ms}`).credit(ms)]),
    },
  });
  await run(start([Wallet]));
  const gaps = [0, 2, 3, 4, 5, 500];
  for (const input of gaps) await run(client.actor(Wallet, `w${input}`).send({ type: 'pay', input }));
  isFixed = true;
  await run(client.actors(Wallet, { all: true }).retry());
  const { items } = await run<any>(client.resource(Wallet).list());
  const receivers = items.filter(({ metadata }: any) => !metadata.name.startsWith('w'));
  expect(receivers.map(({ status }: any) => status.state.runs)).toEqual(gaps.flatMap(() => [1, 1]));
});

test.each([1, 2])('retry repeats no call of a handler that has failed %d calls deep', async (depth) => {
  let failures = 2;
  const Step: any = defineHandlers({
    kind: 'Step',
    state: { receipt: 0 },
    handlers: {
      async pay({ state, call }: any, left: number) {
        state.receipt = await call(Till, 't').take(10);
        if (left > 0) await call(Step, `s${left}`).pay(left - 1);
        else if (failures-- > 0) throw new Error('no printer');
      },
    },
  });
  await using app = await serve({ kinds: [Step, Till], time: 'virtual', logger });
  const first: any = app.actor(Step, 'first');
  await first.send({ type: 'pay', input: depth });
  for (let round = 0; round < 3; round += 1) await app.advance('5s').then(() => first.retry());
  const cents = 10 * (depth + 1);
  expect(await Till.of(app, 't').take(0)).toBe(cents);
  expect(await app.actor(Step, 's1').get()).toMatchObject({ status: { state: { receipt: cents } } });
  expect(await app.failures()).toEqual([]);
});

test('retry repeats no call of a called handler whose results are too large to keep', async () => {
  const Shop: any = defineHandlers({
    kind: 'Shop',
    state: { prints: 0 },
    mutations: { print: ({ state }) => `${++state.prints}`.repeat(16_000) },
    handlers: {
      order: ({ call }: any) => call(Shop, 'desk').bill(),
      async bill({ call }: any) {
        await Promise.all([1, 2, 3].map((page) => call(Shop, 'printer').print(page)));
        throw new Error('no stamp');
      },
    },
  });
  await using app = await serve({ kinds: [Shop], time: 'virtual', logger });
  const door: any = app.actor(Shop, 'door');
  await door.send({ type: 'order' });
  await app.advance('5s').then(() => door.retry());
  await app.advance('1m');
  expect(await app.actor(Shop, 'printer').get()).toMatchObject({ status: { state: { prints: 3 } } });
});

test('a caller gets its result if a full mailbox refuses a timer during a slow commit', async () => {
  const { client, clock, network, run, start } = meteredService();
  const Wallet: any = defineHandlers({
    kind: 'Wallet',
    state: {},
    limits: { mailbox: 1 },
    mutations: { arm: ({ timers }: any) => timers.set('ring', 500).ring(), ring() {} },
    handlers: {
      async pay() {
        const delays = [2_000];
        network.faults = { onWrite: () => ({ delayMs: delays.pop() ?? 0 }) };
        return 'paid';
      },
    },
  });
  await run(start([Wallet]));
  const wallet = Wallet.of(client, 'a');
  const label = () => client.actor(Wallet, 'a').patch({ metadata: { labels: { seen: 'yes' } } });
  const [paid] = await run<any>(
    wallet.arm().then(() => Promise.all([wallet.pay(), clock.sleep(100).then(label)])),
  );
  expect(paid).toBe('paid');
});

test.each([
  ['delete', 'kill', ['UNREACHABLE', 'NOT_FOUND']],
  ['delete', 'stop', ['UNREACHABLE', 'NOT_FOUND']],
  ['forceDelete', 'kill', ['PartlyApplied']],
  ['forceDelete', 'stop', ['PartlyApplied']],
])('the work that %s ends is listed, although a %s follows at once', async (verb, end, reasons) => {
  const service: any = meteredService();
  const { client, clock, replicas, run, start } = service;
  const Wallet: any = defineHandlers({
    kind: 'Wallet',
    state: {},
    mutations: { debit() {} },
    handlers: {
      async pay({ call }: any) {
        await call(Wallet, 'b').debit();
        await clock.sleep(25_000);
      },
    },
  });
  await run(start([Wallet]));
  const actor = client.actor(Wallet, 'a');
  await run(actor.send({ type: 'pay' }).then(() => actor.send({ type: 'pay' })));
  const routers = Object.getPrototypeOf(replicas[0].replica.source.router);
  const { ask } = routers;
  jest.spyOn(routers, 'ask').mockImplementation(async function (this: unknown, to: any, ...rest: unknown[]) {
    if (to.plural.startsWith('deadletters')) await clock.sleep(300);
    return ask.call(this, to, ...rest);
  });
  actor[verb]().catch(() => {});
  while (await clock.until(actor.get().catch(() => {}))) await clock.advance(20);
  await run(Promise.resolve(service[end]()));
  await run(start([Wallet]));
  const listed = await run(client.failures());
  expect(new Set(listed.map(({ reason }: any) => reason))).toEqual(new Set(reasons));
});

test("an effect's call is kept if it fails after the effect's state and process have ended", async () => {
  const { client, clock, run, start, kill } = meteredService();
  const Wallet = defineHandlers({
    kind: 'Wallet',
    state: {},
    handlers: { pay: () => clock.sleep(10_000).then(() => Promise.reject(new Error('no bank'))) },
  });
  const Job: any = defineKind({
    kind: 'Job',
    effects: { pay: (_: unknown, scope: any) => scope.ask(Wallet, 'a', { type: 'pay' }) },
    machine: createMachine({
      initial: 'paying',
      states: { paying: { entry: 'pay', after: { 1000: 'idle' } }, idle: {} },
    } as any),
  } as any);
  await run(start([Wallet, Job]));
  await run(client.actor(Job, 'a').apply({} as never));
  kill();
  await run(start([Wallet, Job]));
  await clock.advance(30_000);
  expect(await run(client.failures())).toMatchObject([{ reason: 'STEP_FAILED', message: 'no bank' }]);
});
