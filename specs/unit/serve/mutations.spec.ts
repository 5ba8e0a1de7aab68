// Mutations: their outcomes, their order behind handlers, and the commits that they share.
import { defineHandlers, defineLog, serve } from 'troupe/actors';
import { z } from 'zod';
import { startKinds } from '../../support/user-kinds.ts';

let gate: Promise<unknown> = Promise.resolve();
const Till = defineHandlers({
  kind: 'Till',
  state: { cents: 0, note: undefined as unknown },
  log: defineLog<number>(),
  inputs: { add: z.number().int() },
  queries: { total: ({ state }) => state.cents },
  mutations: {
    add({ state, log, refuse }, cents) {
      state.cents += cents;
      log.append(cents);
      if (cents < 0) refuse('no refunds');
      if (cents === 13) throw Object.assign(new RangeError('unlucky'), { text: 'x'.repeat(3_000) });
      return state.cents;
    },
    tip({ state, send, refuse, log }, cents: number): void {
      send(Till, 'jar').add(cents);
      send(Till, 'jar', { delay: '1h' }).add(100);
      log.append(-cents);
      state.cents -= cents;
      if (state.cents < 0) refuse('empty');
    },
    pour({ state }, { coins }: { coins: number[] }) {
      for (const coin of coins.splice(0)) state.cents += coin;
      if (state.cents < 0) throw new Error('overdrawn');
    },
    misuse({ state, log }, how: string): unknown {
      state.cents = -1;
      state.note = { unstorable: new WeakMap(), large: 'x'.repeat(300_000) }[how];
      if (how === 'read') return (log as any).read();
      return how === 'promise' ? Promise.reject(new Error('unseen')) : undefined;
    },
  },
  handlers: {
    async double({ state }) {
      await gate;
      state.cents *= 2;
    },
  },
});
const seen = (call: Promise<unknown>) =>
  call.catch(({ code, message, details }) => ({ code, message, details }));
const REFUSED = { code: 'CONFLICT', message: 'no refunds', details: { refused: true } };
const THREW = {
  code: 'STEP_FAILED',
  message: 'unlucky',
  details: { name: 'RangeError', fields: { text: 'x'.repeat(3_000) } },
};
const logger = { debug() {}, info() {}, warn() {}, error() {} };

test('only a mutation that returns commits its state, its entries and its sends', async () => {
  const onError = jest.fn();
  await using app = await serve({ kinds: [Till], time: 'virtual', logger, onError });
  const till = Till.of(app, 'a');
  await expect(till.add(-1)).rejects.toMatchObject(REFUSED);
  await expect(app.actor(Till, 'a').get()).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect((await till.add(5)) satisfies number).toBe(5);
  await expect(till.add(13)).rejects.toMatchObject(THREW);
  await expect(till.add(0.5)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  await expect(till.tip(6)).rejects.toThrow('empty');
  await till.tip(2);
  await app.advance('59m');
  expect([await till.total(), await Till.of(app, 'jar').total()]).toEqual([3, 2]);
  await app.advance('2m');
  expect(await app.actor(Till, 'jar').ask({ type: 'add', input: 0 })).toEqual({ output: 102 });
  expect((await app.actor(Till, 'a').readLog()).entries).toMatchObject([{ value: 5 }, { value: -2 }]);
  expect(onError.mock.calls).toMatchObject([[{ message: 'unlucky' }, { id: 'a', name: 'add' }]]);
  expect((await app.resource('deadletters').list()).items).toEqual([]);
});

test.each([
  ['promise', 'returned a promise; remove async and await, or move it from mutations to handlers'],
  ['unstorable', 'state.note is a WeakMap'],
  ['large', 'the limit is 262144'],
  ['read', 'a mutation cannot read the log'],
])('a misuse (%s) fails only its call, and a sent one becomes a dead letter', async (input, text) => {
  await using app = await serve({ kinds: [Till], time: 'virtual', logger });
  await expect(Till.of(app, 'a').misuse(input)).rejects.toThrow(text);
  await app.actor(Till, 'a').send({ type: 'misuse', input });
  expect(await Till.of(app, 'a').add(1)).toBe(1);
  await app.advance('1s');
  expect((await app.resource('deadletters').list()).items).toMatchObject([
    { spec: { code: 'STEP_FAILED', message: expect.stringContaining(text) } },
  ]);
});

test('a mutation that changes its input leaves it whole for its next run, and for its dead letter', async () => {
  await using app = await serve({ kinds: [Till], time: 'virtual', logger });
  let open!: () => void;
  gate = new Promise<void>((resolve) => (open = resolve));
  await app.actor(Till, 'a').send({ type: 'double' });
  for (const coins of [[1, 2], [-9]]) await app.actor(Till, 'a').send({ type: 'pour', input: { coins } });
  open();
  await app.advance('1s');
  expect(await Till.of(app, 'a').total()).toBe(3);
  const { items } = await app.resource('deadletters').list();
  expect(items.map(({ spec }: any) => JSON.parse(spec.event).input)).toEqual([{ coins: [-9] }]);
});

test('a Buffer in the state stays one, also beside a field that is not stored', async () => {
  const Blob = defineHandlers({
    kind: 'Blob',
    state: { name: undefined } as { name?: string; data?: Buffer },
    mutations: {
      text({ state }) {
        delete state.name;
        state.data ??= Buffer.from('a');
        return state.data.toString();
      },
    },
  });
  await using app = await serve({ kinds: [Blob], time: 'virtual', logger });
  expect([await Blob.of(app, 'a').text(), await Blob.of(app, 'a').text()]).toEqual(['a', 'a']);
});

test('a bulk operation sends to a mutation, and the OpenAPI document has its input', async () => {
  await using app = await serve({ kinds: [Till], logger });
  await Till.of(app, 'a').add(1);
  expect(await app.actors(Till, { all: true }).send({ type: 'add', input: 2 })).toMatchObject({
    succeeded: 1,
  });
  expect(await Till.of(app, 'a').total()).toBe(3);
  const response = await app.handler({ authorize: () => true })(
    new Request('http://localhost/actors/openapi.json'),
  );
  const { oneOf } = ((await response.json()) as any).components.schemas.TillEvent;
  expect(oneOf.find(({ title }: any) => title === 'add').properties.input.type).toBe('integer');
});

test('a definition is refused with what to write', () => {
  const base = { kind: 'Bad', state: { count: 0 } };
  // @ts-expect-error: its result is a promise
  const define = () => defineHandlers({ ...base, mutations: { a: async ({ state }) => state.count } });
  expect(define).toThrow('cannot be async; remove async and await');
  expect(() => defineHandlers({ ...base, mutations: {} })).toThrow('at least one function');
  expect(() => defineHandlers({ ...base, mutations: { a() {} }, handlers: { a() {} } })).toThrow(
    'names both a handler and a mutation',
  );
});

test.each([1, 30])('calls of %d clients wait in order behind a handler, and share commits', async (count) => {
  const { world, run, api } = await startKinds(Till);
  const clients = Array.from({ length: count }, (_, at) => Till.of(world.client(`c${at}`), 'a'));
  await run(Till.of(api, 'a').add(50));
  gate = world.clock.sleep(3_000);
  await run(api.actor(Till, 'a').send({ type: 'double' }));
  const calls = [];
  for (let at = 0; at < 30; at++) {
    calls.push(clients[at % count]!.add(1));
    await world.clock.advance(20);
  }
  let writes = 0;
  world.network.faults = {
    onWrite(_client, _bucket, key) {
      if (key.startsWith('tills_')) writes += 1;
      return 'ok';
    },
  };
  expect(await run(Promise.all(calls))).toEqual(calls.map((_, at) => 101 + at));
  expect(writes).toBeLessThanOrEqual(2);
});

test.each([false, true])(
  '[long] each caller of a shared commit has its own outcome after a crash (request IDs: %s)',
  async (hasIds) => {
    const { world, run, serve, service, api } = await startKinds(Till);
    await run(Till.of(api, 'a').add(0));
    const callAll = () =>
      Promise.all(
        [1, 2, -1, 3, 4, 13, 5].map((cents, at) =>
          seen(Till.of(api, 'a').add(cents, hasIds ? { requestId: `r${at}` } : {})),
        ),
      );
    gate = world.clock.sleep(1_000);
    await run(api.actor(Till, 'a').send({ type: 'double' }));
    world.network.faults = {
      onWrite: (_client, _bucket, key) => (key.startsWith('tills_') ? 'loseReply' : 'ok'),
    };
    const calls = callAll();
    await world.clock.advance(600);
    service.crash();
    world.network.faults = {};
    expect((await run(api.actor(Till, 'a').get())).status.state.cents).toBe(10);
    await serve('s2');
    const outcomes = [1, 3, REFUSED, 6, 10, THREW, 15];
    expect(await run(calls)).toMatchObject(outcomes);
    if (hasIds) expect(await run(callAll())).toMatchObject(outcomes);
    expect(await run(Till.of(api, 'a').total())).toBe(15);
  },
);
