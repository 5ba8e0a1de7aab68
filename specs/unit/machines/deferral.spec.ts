// A state defers events. They wait in order, and are handled once when the actor is no longer busy.
import { assign, createMachine, fromPromise, sendTo } from 'xstate';
import { DEFERRAL_LIMITS } from '../../../actors/machines/decisions/decide-deferred.ts';
import { actorOf, defer, defineKind, refuse, startCluster } from '../../../index.ts';
import { injectLimits } from '../../support/limits.ts';
import { startKinds } from '../../support/user-kinds.ts';

const numbers = (length: number) => Array.from({ length }, (_, at) => at + 1);
const later = { actions: defer() };

async function start({ workMs = 100, idle = {}, initial = 'idle', ...options }: any = {}) {
  const work = fromPromise(() => cluster.clock.sleep(workMs));
  const take = assign(({ context, event }: any) => ({ got: [...context.got, event.n] }));
  const machine = createMachine({
    context: { got: [] },
    initial,
    states: {
      idle: { on: { mail: { target: 'busy', actions: take }, ...idle } },
      busy: { invoke: { src: work, onDone: 'idle' }, on: { mail: later, other: later, ping: {} } },
    },
  } as any);
  const Mailer: any = defineKind({
    kind: 'Mailer',
    machine,
    requestIds: { retention: '1h' },
    replies: { mail: ({ context }: any) => context.got.length },
    subscribes: [{ stream: 'MAIL', actor: () => 'a' }],
  });
  const forward = sendTo(
    () => actorOf(Mailer, 'a'),
    ({ event }: any) => ({ type: 'mail', n: event.n }),
  );
  const Relay: any = defineKind({
    kind: 'Relay',
    machine: createMachine({ on: { mail: { actions: forward } } }),
  });
  const cluster = await startCluster({
    ...{ definitions: [Mailer, Relay], streams: { MAIL: ['mail'] }, time: 'virtual', nodes: 0, seed: 1 },
    ...options,
  });
  const mailer: any = cluster.actor(Mailer, 'a');
  const got = async () => (await mailer.get()).status.context.got;
  const letters = async () => (await cluster.list('deadletters')).items.map(({ spec }: any) => spec);
  const senders = {
    client: (n: number) => mailer.send({ type: 'mail', n }),
    actor: (n: number) => (cluster.actor(Relay, 'r') as any).send({ type: 'mail', n }),
    stream: (n: number) => cluster.streams.publish('mail', { type: 'mail', n }),
  };
  return { cluster, mailer, got, letters, senders, [Symbol.asyncDispose]: () => cluster.close() };
}

test.each(['client', 'actor', 'stream'] as const)(
  'the events of one %s wait in order, also through a crash [long]',
  async (from) => {
    await using world = await start({ workMs: 500 });
    const { cluster, senders, got } = world;
    await Promise.all(numbers(10).map((n) => senders[from](n)));
    await cluster.advance('1s');
    await (await cluster.faults.crashHost('h1')).heal();
    await cluster.advance('20s');
    expect(await got()).toEqual(numbers(10));
  },
);

test.each([{ events: 2 }, { bytes: 2_500 }])(
  'a queue that is full at %j refuses a client for now',
  async (limits) => {
    injectLimits(DEFERRAL_LIMITS, limits);
    await using world = await start({ workMs: 30_000 });
    const send = (n: number) => world.mailer.send({ type: 'mail', n, pad: 'x'.repeat(1_000) });
    for (const n of numbers(3)) await send(n);
    await world.cluster.advance('1s');
    await expect(send(4)).rejects.toMatchObject({ code: 'TOO_MANY_REQUESTS' });
    expect([await send(4), await world.got()]).toEqual([true, [1, 2]]);
  },
);

test('a full queue holds a stream back, and refuses a client for now [long]', async () => {
  await using world = await start({ workMs: 30_000 });
  const { cluster, senders, mailer } = world;
  const pad = 'x'.repeat(20_000);
  for (const n of numbers(8)) await cluster.streams.publish('mail', { type: 'mail', n, pad });
  await cluster.advance('1s');
  await expect(mailer.send({ type: 'mail', n: 99, pad })).rejects.toMatchObject({
    code: 'TOO_MANY_REQUESTS',
    message: expect.stringContaining('256 deferred events or 65536 bytes'),
  });
  await senders.stream(9);
  await cluster.advance('5m');
  expect(await world.got()).toEqual(numbers(9));
});

test('an ask waits for its turn, and gets the reply to its own event', async () => {
  await using world = await start({ workMs: 1_000 });
  const { mailer, senders, got } = world;
  for (const n of [1, 2, 3]) await senders.client(n);
  const replies = await Promise.all([4, 5, 6].map((n) => mailer.ask({ type: 'mail', n })));
  expect([replies, await got()]).toEqual([[4, 5, 6], numbers(6)]);
});

test('200 callers of one busy actor each get their own reply [long]', async () => {
  await using world = await start({ workMs: 20 });
  const ask = (n: number) => world.mailer.ask({ type: 'mail', n }, { requestId: `r${n}` });
  const replies = await Promise.all(numbers(200).map(ask));
  const got = await world.got();
  expect([got.length, replies.map((length) => got[length - 1])]).toEqual([200, numbers(200)]);
});

test('an ask that the initial state defers creates its actor', async () => {
  await using world = await start({ initial: 'busy' });
  expect(await world.mailer.ask({ type: 'mail', n: 1 })).toBe(1);
});

test('an ask that gets no turn is not applied [long]', async () => {
  await using world = await start({ workMs: 100_000 });
  await world.senders.client(1);
  await expect(world.mailer.ask({ type: 'mail', n: 2 })).rejects.toMatchObject({ code: 'TOO_MANY_REQUESTS' });
  await world.cluster.advance('100s');
  expect(await world.got()).toEqual([1]);
});

test('a guard can defer one event of a type and take a later one', async () => {
  const isEarly = ({ context, event }: any) => event.n > context.got.length + 1;
  const take = assign(({ context, event }: any) => ({ got: [...context.got, event.n] }));
  await using world = await start({ idle: { mail: [{ guard: isEarly, ...later }, { actions: take }] } });
  for (const n of [3, 2, 5, 1, 4]) await world.senders.client(n);
  await world.cluster.advance('1s');
  expect(await world.got()).toEqual(numbers(5));
});

test.each([
  ['is not handled', {}, 'CONFLICT'],
  ['is refused', { other: { actions: refuse('no') } }, 'CONFLICT'],
  ['throws', { other: { actions: assign(({ event }: any) => event.a.b) } }, 'STEP_FAILED'],
])('a deferred event that %s becomes a dead letter, and the next one follows', async (_, idle, code) => {
  await using world = await start({ idle });
  await world.senders.client(1);
  await world.mailer.send({ type: 'other' });
  await world.senders.client(2);
  await world.cluster.advance('1s');
  expect([await world.got(), await world.letters()]).toMatchObject([
    [1, 2],
    [{ origin: 'client', type: 'other', code }],
  ]);
});

test('the deferred events of a deleted actor become dead letters', async () => {
  await using world = await start({ workMs: 100_000 });
  for (const n of [1, 2]) await world.senders.client(n);
  await world.mailer.delete();
  await world.cluster.advance('1s');
  expect(await world.letters()).toMatchObject([{ type: 'mail', code: 'NOT_FOUND' }]);
});

test('withinMs and signal end the wait of a deferred ask with until [long]', async () => {
  await using world = await start({ workMs: 50_000 });
  const { cluster, mailer } = world;
  await world.senders.client(1);
  const startedAt = cluster.clock.now();
  const ask = (n: number, options: object) => mailer.ask({ type: 'mail', n }, { until: 'busy', ...options });
  await expect(ask(2, { withinMs: 3_000 })).rejects.toMatchObject({ details: { deferred: true } });
  const stop = new AbortController();
  cluster.clock.after(100, () => stop.abort());
  await expect(ask(3, { signal: stop.signal })).rejects.toThrow('was aborted');
  expect(cluster.clock.now() - startedAt).toBeLessThan(10_000);
  expect(await ask(4, { withinMs: 120_000, requestId: 'r' })).toBe(2);
  await expect(mailer.ask({ type: 'mail', n: 4 }, { requestId: 'r' })).rejects.toThrow(
    'first attempt had until',
  );
});

test('a release that no longer defers an event handles the stored ones, without a message', async () => {
  const release = (actions: unknown): any =>
    defineKind({
      kind: 'Mailer',
      machine: createMachine({ context: { got: [] }, on: { mail: { actions } } } as any),
    });
  const [first, second] = [
    defer(),
    assign(({ context, event }: any) => ({ got: [...context.got, event.n] })),
  ].map(release);
  const { run, api, serve, service } = await startKinds(first);
  const mailer: any = api.actor(first, 'a');
  for (const n of [1, 2]) await run(mailer.send({ type: 'mail', n }));
  await run(service.stop());
  await serve('s2', [second]);
  expect((await run<any>(mailer.get())).status.context.got).toEqual([1, 2]);
});
