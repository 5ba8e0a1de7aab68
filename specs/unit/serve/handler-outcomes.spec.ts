// What callers get from a handler, and what a deploy does to its state and its calls.
import { askActor, defineHandlers, defineKind, serve } from 'troupe/actors';
import { assign, setup } from 'xstate';
import { z } from 'zod';
import { stepsOfCalls } from '../../../actors/machines/handlers/call-steps.ts';
import { asDurable } from '../../../actors/machines/index.ts';
import { REPORT } from '../../../actors/machines/xstate/protocol.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { recordAt, startKinds } from '../../support/user-kinds.ts';

let sleep: (ms: number) => Promise<void>;
const Wallet = defineHandlers({
  kind: 'Wallet',
  state: { cents: 100 },
  requestIds: { retention: '24h' },
  handlers: {
    async withdraw({ state }, { cents, ms }: { cents: number; ms?: number }) {
      if (ms) await sleep(ms);
      state.cents -= cents;
      if (state.cents >= 0) return state.cents;
      const unstorable = { socket: new URL('a:b'), body: 'x'.repeat(5_000) };
      throw Object.assign(new RangeError('too much'), unstorable, {
        code: 'FUNDS',
        missing: -state.cents,
      });
    },
    text: async (_, length: number) => 'x'.repeat(length),
  },
});
const withdraw = (cents: number, ms = 0) => ({ type: 'withdraw', input: { cents, ms } }) as const;
const FAILED = { code: 'STEP_FAILED', message: 'too much' };

const Order = defineKind({
  kind: 'Order',
  machine: setup({ actors: { ask: askActor(Wallet) } }).createMachine({
    context: { got: undefined as unknown },
    initial: 'open',
    states: {
      open: { on: { ask: 'asking' } },
      asking: {
        invoke: {
          src: 'ask',
          input: ({ event }) => ({ id: event.id, event: event.event, timeoutMs: null }),
          onDone: { target: 'open', actions: assign({ got: ({ event }) => event.output }) },
          onError: { target: 'open', actions: assign({ got: ({ event }) => event.error }) },
        },
      },
    },
  }),
});

describe.each([0, 8_000])('[long] a handler that takes %d ms', (ms) => {
  let kinds: Awaited<ReturnType<typeof startKinds>>;
  const outcome = (call: Promise<unknown>): Promise<any> => kinds.run(call.catch((error) => error));
  beforeAll(async () => {
    kinds = await startKinds(Wallet, Order);
    sleep = (delay) => kinds.world.clock.sleep(delay);
  });

  test.each([undefined, 'returned', 'idle'] as const)('answers an ask with until: %s', async (until) => {
    const actor = kinds.api.actor(Wallet, `${until}`);
    expect(await outcome(actor.ask(withdraw(1, ms), { until }))).toEqual({ output: 99 });
    expect(await outcome(actor.ask(withdraw(500, ms), { until }))).toMatchObject(FAILED);
  });

  test('answers askActor', async () => {
    const ask = async (event: object) =>
      (await outcome(kinds.api.actor(Order, 'a').ask({ type: 'ask', id: 'order', event }, { until: 'open' })))
        .status.context.got;
    expect(await ask(withdraw(1, ms))).toEqual({ output: 99 });
    expect(await ask(withdraw(500, ms))).toMatchObject(FAILED);
    expect(await ask({ type: 'text', input: 20_000 })).toMatchObject({
      code: 'TOO_LARGE',
      details: { applied: true },
    });
  });

  test("has an exception's own fields in the error, and never in a reply", async () => {
    const error = await outcome(Wallet.of(kinds.api, 'fields').withdraw({ cents: 500, ms }));
    expect(error).toMatchObject({ ...FAILED, missing: 400, details: { name: 'RangeError' } });
    expect(error.details.fields).toEqual({ code: 'FUNDS', missing: 400 });
    const asked = kinds.api
      .actor(Wallet, 'fields')
      .ask({ ...withdraw(500, ms), call: 'c' }, { until: 'returned' });
    expect(await outcome(asked)).toEqual({ call: 'c', error: { name: 'RangeError', message: 'too much' } });
  });

  test('gives the first outcome to a repeat of either form, after its commit has left the history', async () => {
    const [wallet, actor] = [Wallet.of(kinds.api, 'repeat'), kinds.api.actor(Wallet, 'repeat')];
    const method = (requestId: string, cents: number) => wallet.withdraw({ cents, ms }, { requestId });
    const ask = async (requestId: string, cents: number) =>
      (await actor.ask(withdraw(cents, ms), { requestId })).output;
    expect(await outcome(Promise.all([method('a', 1), ask('a', 1), ask('b', 1), method('b', 1)]))).toEqual([
      99, 99, 98, 98,
    ]);
    await outcome(method('c', 500));
    await outcome(Promise.all(Array.from({ length: 70 }, () => wallet.text(1))));
    kinds.service.crash();
    await kinds.serve('s2');
    await kinds.world.clock.advance(130_000);
    for (const repeat of [method, ask]) {
      expect([await outcome(repeat('a', 1)), await outcome(repeat('b', 1))]).toEqual([99, 98]);
      expect(await outcome(repeat('c', 500))).toMatchObject(FAILED);
      expect(await outcome(repeat('c', 7))).toMatchObject({ code: 'INVALID', details: { isIdUsed: true } });
    }
  });

  test('gives the outcome of a named send to a method call with its request ID', async () => {
    const [wallet, actor] = [Wallet.of(kinds.api, 'sent'), kinds.api.actor(Wallet, 'sent')];
    const sends = Object.entries({ a: 1, b: 500, c: 2 });
    const repeat = ([requestId, cents]: [string, number]) =>
      wallet.withdraw({ cents, ms }, { requestId }).catch((error) => error);
    await outcome(
      Promise.all(
        sends.map(([call, cents]) => actor.send({ ...withdraw(cents, ms), call }, { requestId: call })),
      ),
    );
    expect(await outcome(Promise.all(sends.map(repeat)))).toMatchObject([99, FAILED, 97]);
    await outcome(Promise.all(Array.from({ length: 70 }, () => wallet.text(1))));
    await kinds.world.clock.advance(130_000);
    expect(await outcome(Promise.all(sends.map(repeat)))).toMatchObject([99, FAILED, 97]);
    expect(await outcome(wallet.text(1, { requestId: 'a' }))).toMatchObject({ code: 'INVALID' });
  });

  test('gives no result to another request that names its call', async () => {
    const actor = kinds.api.actor(Wallet, 'names');
    const event = { type: 'text', input: 1, call: 'private' } as const;
    await outcome(Wallet.of(kinds.api, 'names').withdraw({ cents: 1, ms }, { requestId: 'private' }));
    expect(await outcome(actor.ask(event, { until: 'running' }))).toEqual({});
    expect(await outcome(actor.ask(event))).toEqual({ call: 'private', output: 'x' });
    expect(await outcome(actor.ask(event, { requestId: 'private' }))).toMatchObject({ code: 'INVALID' });
    await outcome(actor.send({ type: 'text', input: 1 }, { requestId: 'sent' }));
    for (const until of [undefined, 'returned'] as const)
      expect(await outcome(actor.ask(event, { requestId: 'sent', until }))).toMatchObject({
        details: { applied: true },
      });
  });

  test.each([undefined, 'returned'] as const)(
    'tells a caller with until: %s of a deletion',
    async (until) => {
      const actor = kinds.api.actor(Wallet, `deleted-${until}`);
      const asked = actor.ask(withdraw(1, 20_000), { until }).catch((error) => error);
      await kinds.world.clock.advance(ms + 50);
      await outcome(actor.delete());
      expect(await outcome(asked)).toMatchObject({ code: 'UNREACHABLE', details: { applied: true } });
    },
  );
});

test('[long] askActor fails if its call ends without an outcome', async () => {
  const { run, api } = await startKinds(Wallet, Order);
  sleep = () => new Promise(() => {});
  const asked = api.actor(Order, 'a').ask({ type: 'ask', id: 'a', event: withdraw(1, 1) }, { until: 'open' });
  await run(Promise.resolve());
  await run(api.actor(Wallet, 'a').edit({ state: 'idle' }));
  expect((await run(asked)).status!.context.got).toMatchObject({ code: 'UNREACHABLE' });
  expect(await run(Wallet.of(api, 'a').withdraw({ cents: 1 }))).toBe(99);
});

test('[long] calls start in order of arrival, each in the commit that ends the one before', async () => {
  const { world, run, api } = await startKinds(Wallet);
  sleep = (ms) => world.clock.sleep(ms);
  await run(Wallet.of(api, 'a').text(0));
  const bucket = await run(world.network.store('reader').bucket('troupe_spec'));
  const commits = async () => (await run(bucket.history('wallets_actors_troupe_dev.default.a'))).length;
  const before = await commits();
  const ended: number[] = [];
  for (let index = 0; index < 12; index++) {
    const wallet = Wallet.of(world.client(`c${index}`), 'a');
    void (index % 3 ? wallet.text(1) : wallet.withdraw({ cents: 1, ms: 90 })).then(() => ended.push(index));
    await world.clock.advance(5);
  }
  await world.clock.advance(1_000);
  expect(ended).toEqual([...Array(12).keys()]);
  expect((await commits()) - before).toBe(13);
});

test("[long] one client's calls wait for their turn for withinMs", async () => {
  const { world, run, api } = await startKinds(Wallet);
  sleep = (ms) => world.clock.sleep(ms);
  const calls = [40_000, 1, 1, 1].map((ms) => Wallet.of(api, 'a').withdraw({ cents: 1, ms }));
  expect((await run(Promise.all(calls))).sort()).toEqual([96, 97, 98, 99]);
});

test('a running handler does not hold up the sends of its caller, and withinMs ends the wait', async () => {
  sleep = () => new Promise(() => {});
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  await using app = await serve({ kinds: [Wallet], time: 'virtual', logger });
  const call = Wallet.of(app, 'a')
    .withdraw({ cents: 1, ms: 1 }, { withinMs: 1_000 })
    .catch((error) => error);
  expect(await app.actor(Wallet, 'a').send(withdraw(1))).toBe(true);
  await app.advance(1_000);
  expect(await call).toMatchObject({ code: 'TIMEOUT', details: { applied: true } });
});

test('[long] a deleted field stays deleted through deploys that add and rename fields', async () => {
  const release = (state: Record<string, unknown>, upgrades?: any) =>
    defineHandlers({
      kind: 'Customer',
      state,
      upgrades,
      handlers: {
        drop: async ({ state }, field: string) => void delete state[field],
        clear: async ({ state }, field: string) => void Object.assign(state, { [field]: undefined }),
        read: async ({ state }) => state,
      },
    });
  const rename = (from: string, to: string) => (record: any) => {
    const { [from]: value, ...others } = record.actor.context.state;
    const context = { ...record.actor.context, state: { ...others, [to]: value } };
    return { ...record, actor: { ...record.actor, context } };
  };
  const First = release({ coupon: 'A', trial: true });
  const { run, serve, service, api } = await startKinds(First);
  const states = async () => {
    const shown = await run(
      Promise.all(['a', 'b'].map(async (id) => (await api.actor(First, id).get()).status.state)),
    );
    expect(await run(Promise.all(['a', 'b'].map((id) => First.of(api, id).read())))).toEqual(shown);
    return shown;
  };
  await run(First.of(api, 'a').drop('coupon'));
  await run(First.of(api, 'b').clear('trial'));
  await run(api.actor(First, 'a').edit({ context: { state: { trial: null } } }));
  expect(await states()).toEqual([{ trial: true }, { coupon: 'A' }]);
  await run(service.stop());
  const second = await serve('s2', [release({ coupon: 'A', trial: true, points: 5 })]);
  for (let count = 0; count < 10; count++) await run(Promise.resolve());
  expect(await states()).toEqual([
    { trial: true, points: 5 },
    { coupon: 'A', points: 5 },
  ]);
  await run(second.stop());
  const upgrade = { name: 'voucher', up: rename('coupon', 'voucher'), down: rename('voucher', 'coupon') };
  await serve('s3', [release({ voucher: 'B', trial: true, points: 6 }, [upgrade])]);
  for (let count = 0; count < 10; count++) await run(Promise.resolve());
  expect(await states()).toEqual([
    { trial: true, points: 5 },
    { voucher: 'A', points: 5 },
  ]);
});

test('[long] calls to a handler that a deploy has removed end at once', async () => {
  const options = { kind: 'Job', state: {}, retry: { attempts: Infinity } };
  const ping = async () => 'pong';
  const Old = defineHandlers({
    ...options,
    handlers: { ping, work: (_, _name: string) => new Promise(() => {}) },
  });
  const { world, run, serve, service, api } = await startKinds(Old);
  // The release passes its check before any call is stored.
  await serve('s2', [defineHandlers({ ...options, handlers: { ping } })]);
  const send = (input: string) => run(api.actor(Old, 'a').send({ type: 'work', input }));
  const call = () =>
    Old.of(api, 'b')
      .work('asked')
      .catch((error) => error);
  const calls = [call(), call()];
  for (const input of ['running', 'queued']) await send(input);
  await run(service.stop());
  const stoppedAt = world.clock.now();
  expect(await run(Old.of(api, 'a').ping())).toBe('pong');
  expect(await run(Promise.all(calls))).toMatchObject([
    { code: 'STEP_FAILED', message: 'a deploy has removed the handler "work"' },
    { code: 'CONFLICT' },
  ]);
  expect(await send('late')).toBe(false);
  const { items } = await run(api.list('deadletters'));
  expect(items.map(({ spec }: any) => JSON.parse(spec.event).input).sort()).toEqual([
    'late',
    'queued',
    'running',
  ]);
  expect(world.clock.now() - stoppedAt).toBeLessThan(10_000);
  expect((await recordAt(world, 'jobs_actors_troupe_dev.default.a'))!.actor.value).toBe('idle');
});

test.each([undefined, { timeoutMs: 5_000 }])(
  '[long] the dead letters of failed calls survive a crash, with their inputs as sent (retry: %j)',
  async (retry) => {
    let isBroken = true;
    const pay = async ({ state }: any, { amount, at }: { amount: number; at: Date }) => {
      await sleep(50);
      if (isBroken) throw new Error('closed');
      state.paid.push(amount + at.getTime());
    };
    const Till = defineHandlers({
      kind: 'Till',
      state: { paid: [] as number[] },
      retry,
      inputs: { euros: z.object({ amount: z.number().transform((euros) => euros * 100), at: z.date() }) },
      handlers: { euros: pay, cents: pay },
    });
    const { world, run, serve, service, api } = await startKinds(Till);
    sleep = (ms) => world.clock.sleep(ms);
    const till = api.actor(Till, 'a');
    const letters = async () => (await run(api.list('deadletters'))).items;
    world.network.faults = {
      onWrite: (_client, _bucket, key) => (key.startsWith('deadletters') ? 'loseRequest' : 'ok'),
    };
    const types = ['euros', 'euros', 'cents'] as const;
    await run(
      Promise.all(types.map((type, at) => till.send({ type, input: { amount: at + 1, at: new Date(5) } }))),
    );
    expect((await run(till.get())).status.phase).toBe('idle');
    service.crash();
    await world.clock.advance(60_000);
    world.network.faults = {};
    expect(await letters()).toEqual([]);
    isBroken = false;
    await serve('s2');
    await world.clock.advance(30_000);
    const stored = await letters();
    expect(stored).toMatchObject(
      types.map(() => ({ spec: { origin: 'client', code: 'STEP_FAILED', message: 'closed' } })),
    );
    for (const { metadata } of stored) await run(api.redeliver(`default/${metadata.name}`));
    expect([...(await run(till.get())).status.state.paid].sort()).toEqual([105, 205, 8]);
    expect(await letters()).toEqual([]);
  },
);

test("the kernel's steps for a call store what the machine's steps would", () => {
  const { stepper, handlers } = asDurable(Wallet);
  const kernel = stepsOfCalls(stepper, handlers!);
  expect(kernel).not.toBe(stepper);
  const random = seededRandom(1);
  const values = [undefined, null, 1, new Date(5), new Map([[1, 2n]]), { $troupe: 'x' }, [{ a: undefined }]];
  const value = () => values[random.below(values.length)];
  const stored = (step: any) =>
    JSON.parse(JSON.stringify({ ...step, effects: step.effects.length, arm: [...step.arm] }));
  let state = stored(stepper.start({}, 0, 'a'));
  for (let index = 0; index < 200; index++) {
    const from = state.machine?.children?.handler;
    const sends = random.below(9) ? undefined : [{ to: { address: {} }, event: { type: 'a' }, delayMs: 5 }];
    const report = {
      type: 'done',
      from,
      id: `r${index}`,
      value: { state: { a: value() }, output: value(), sends },
    };
    const event: any = from
      ? { type: 'xstate.done.actor.handler', [REPORT]: report }
      : { type: 'text', input: value(), call: value() };
    const origin: any = {
      message: {
        id: `m${random.below(9)}`,
        origin: { type: 'request', identity: index % 3 ? 'key' : undefined },
      },
    };
    const expected = stored(stepper.step(state, event, index, origin));
    expect(stored(kernel.step(state, event, index, origin))).toEqual(expected);
    state = expected;
  }
});
