// `call` in the context of a handler.
import { askActor, defer, defineHandlers, defineKind, type HandlerScope, refuse } from 'troupe/actors';
import { assign, setup } from 'xstate';
import { z } from 'zod';
import { recordAt, startKinds } from '../../support/user-kinds.ts';

let script: (scope: HandlerScope<object>) => unknown;
let sleep: (ms: number) => Promise<unknown>;
const forever = () => new Promise(() => {});

const Book = defineHandlers({
  kind: 'Book',
  state: { entries: [] as unknown[] },
  inputs: { slow: z.number() },
  queries: { entries: ({ state }) => state.entries },
  retry: {
    attempts: 2,
    backOffMs: 180_000,
    maxBackOffMs: 180_000,
    retryIf: (error) => /again/.test(String(error)),
  },
  handlers: {
    add: ({ state }, entry: unknown) => `${JSON.stringify(entry)} is ${state.entries.push(entry)}`,
    async slow({ state }, ms) {
      await sleep(ms);
      return state.entries.push(ms);
    },
    fail() {
      throw Object.assign(new RangeError('too low'), { missing: 5, notes: 'x'.repeat(2_000) });
    },
    async relay({ call }, [next, ...rest]: string[]): Promise<number> {
      return next ? 1 + (await call(Book, next).relay(rest)) : 0;
    },
    run: (scope) => script(scope),
  },
});

const Limit = defineKind({
  kind: 'Limit',
  machine: setup({
    types: {} as { context: { left: number }; events: { type: 'take'; cents: number } | { type: 'audit' } },
    actors: { run: askActor(Book, 'run') },
  }).createMachine({
    context: { left: 10 },
    initial: 'open',
    states: {
      open: {
        on: {
          audit: 'auditing',
          take: [
            { guard: ({ context, event }) => event.cents > context.left, actions: refuse('over the limit') },
            { actions: assign({ left: ({ context, event }) => context.left - event.cents }) },
          ],
        },
      },
      auditing: {
        on: { take: { actions: defer() } },
        invoke: { src: 'run', input: { id: 'a', event: { type: 'run' }, timeoutMs: null }, onDone: 'open' },
      },
    },
  }),
  replies: { take: ({ context }) => context.left },
});

async function started() {
  const it = await startKinds(Book, Limit);
  sleep = (ms) => it.world.clock.sleep(ms);
  const book = (id: string) => Book.of(it.api, id);
  /** Runs `first` up to a crash, and resolves to the outcome of `second` as the next run. */
  const twice = async (first: typeof script, second = first) => {
    script = (scope) => Promise.resolve(first(scope)).then(forever);
    await it.run(it.api.actor(Book, 'a').send({ type: 'run' }));
    it.service.crash();
    // Longer than the receiver keeps request IDs.
    await it.world.clock.advance(150_000);
    const outcome = new Promise((resolve, reject) => {
      script = async (scope) => Promise.resolve(second(scope)).then(resolve, reject);
    });
    outcome.catch(() => {});
    await it.serve('s2');
    return it.run(outcome);
  };
  return { ...it, book, twice, entries: (id: string) => it.run(book(id).entries()) };
}

test('a later run gets the first outcomes of handlers, queries and machines, and applies nothing', async () => {
  const it = await started();
  const outcomes = await it.twice(async ({ call }) => [
    await call(Book, 'b').entries(),
    (await call(Book, 'b').add(1)) satisfies string,
    await call(Book, 'b').add(1),
    await call(Book, 'b')
      .fail()
      .catch((error) => [error.code, error.message, error.details.name, error.missing]),
    (await call(Limit, 'l').take({ cents: 6 })) satisfies number,
    await call(Limit, 'l')
      .take({ cents: 6 })
      .catch((error) => [error.code, error.message]),
  ]);
  expect(outcomes).toEqual([
    [],
    '1 is 1',
    '1 is 2',
    ['STEP_FAILED', 'too low', 'RangeError', 5],
    4,
    ['CONFLICT', 'over the limit'],
  ]);
  expect(await it.entries('b')).toEqual([1, 1]);
  expect((await it.run(it.api.list('deadletters'))).items).toEqual([]);
  expect((await recordAt(it.world, `${Book.kind.plural}.default.a`))!.actor.outgoing).toEqual({
    sequence: 6,
  });
});

test('concurrent calls keep their identity in any order, also if only some were made', async () => {
  const it = await started();
  const calls =
    (delays: number[]): typeof script =>
    ({ call }) =>
      Promise.all(delays.map((ms, entry) => sleep(ms).then(() => call(Book, 'b').add(entry))));
  expect(await it.twice(calls([0, 10, 1e9]), calls([2_000, 1_000, 0]))).toEqual([
    '0 is 1',
    '1 is 2',
    '2 is 3',
  ]);
  expect(await it.entries('b')).toEqual([0, 1, 2]);
});

test('a call whose input has changed is not sent again: it gets the first outcome with a key, and else an error', async () => {
  const it = await started();
  const calls =
    (time: number, fields: object): typeof script =>
    async ({ call }) => [
      await call(Book, 'c').add(fields),
      await call(Book, 'b', { key: 'stamp' }).add(time),
      await call(Book, 'b')
        .add(time)
        .catch((error) => error.message),
    ];
  expect(await it.twice(calls(1, { x: 1, y: 2 }), calls(2, { y: 2, x: 1 }))).toEqual([
    '{"x":1,"y":2} is 1',
    '1 is 1',
    expect.stringContaining('called "add" of books "b" with another input'),
  ]);
  expect(await it.entries('b')).toEqual([1, 1]);
});

test('a call is applied once for all attempts, is not undone, and is applied again for the next call', async () => {
  const it = await started();
  script = async ({ call, attempt }) => {
    throw new Error(`again after ${attempt}: ${await call(Book, 'b').add(1)}`);
  };
  await expect(it.run(it.book('a').run(undefined, { withinMs: 300_000 }))).rejects.toThrow(
    'again after 2: 1 is 1',
  );
  script = ({ call }) => void call(Book, 'b').add(1);
  await it.run(it.book('a').run());
  expect(await it.entries('b')).toEqual([1, 1]);
});

test('the receiver checks the input', async () => {
  const it = await started();
  // @ts-expect-error: the input is a number.
  script = ({ call }) => call(Book, 'b').slow('1');
  await expect(it.run(it.book('a').run())).rejects.toThrow('input: Invalid input');
});

test('callers wait for a slow receiver, and are not taken for a cycle', async () => {
  const it = await started();
  script = ({ call }) => call(Book, 'b').slow(60_000);
  const startedAt = it.world.clock.now();
  const results = await it.run(
    Promise.all(['a', 'c'].map((id) => it.book(id).run(undefined, { withinMs: 500_000 }))),
  );
  expect(results.sort()).toEqual([1, 2]);
  expect(it.world.clock.now() - startedAt).toBeLessThan(122_000);
});

test('a call to itself, or back to a waiting caller, fails and names the cycle', async () => {
  const it = await started();
  const startedAt = it.world.clock.now();
  await expect(it.run(it.book('a').relay(['a']))).rejects.toThrow('books "a" cannot call itself');
  await expect(it.run(it.book('a').relay(['b', 'c', 'a']))).rejects.toThrow(
    'cycle: books "c" -> books "a" -> books "b" -> books "c"',
  );
  expect(await it.run(it.book('a').relay(['b', 'c']))).toBe(2);
  expect(it.world.clock.now() - startedAt).toBeLessThan(3_000);
});

test('of actors that call each other at the same time, one fails, and its call is never applied', async () => {
  const it = await started();
  script = ({ call, id }) =>
    sleep(50)
      .then(() => call(Book, id === 'a' ? 'b' : 'a').add(id))
      .catch((error) => [error.code, error.details.cycle]);
  expect(await it.run(Promise.all([it.book('a').run(), it.book('b').run()]))).toEqual([
    ['CONFLICT', true],
    '"b" is 1',
  ]);
  await it.world.clock.advance(30_000);
  expect([await it.entries('a'), await it.entries('b')]).toEqual([['b'], []]);
});

test('a cycle through a machine that defers the call is found too', async () => {
  const it = await started();
  const failure = new Promise((resolve) => {
    script = ({ call }) => call(Limit, 'l').take({ cents: 1 }).catch(resolve);
  });
  await it.run(it.api.actor(Limit, 'l').send({ type: 'audit' }));
  expect(await it.run(failure)).toMatchObject({
    message: expect.stringContaining('books "a" -> limits "l"'),
  });
  expect(await it.run(it.api.actor(Limit, 'l').ask({ type: 'take', cents: 0 }))).toBe(10);
});

test('a result that is too large for an actor fails the call, and says that it was applied', async () => {
  const it = await started();
  const error = await it.twice(({ call }) =>
    call(Book, 'b')
      .add('x'.repeat(20_000))
      .catch((thrown) => thrown),
  );
  expect(error).toMatchObject({ code: 'TOO_LARGE', details: { applied: true } });
  expect(await it.entries('b')).toHaveLength(1);
  expect((await it.run(it.api.list('deadletters'))).items).toEqual([]);
});

test('a deploy keeps the calls of a running handler, and delayed sends', async () => {
  const release = (midway: () => unknown, options: object) =>
    defineHandlers({
      kind: 'Clerk',
      state: {},
      ...options,
      handlers: {
        plan: ({ send }) => send(Book, 'b', { delay: '20s' }).add('planned'),
        work: ({ call }) => call(Book, 'b').add('called').then(midway),
      },
    });
  const Old = release(forever, {});
  const { world, run, serve, service, api } = await startKinds(Book, Old);
  await run(Old.of(api, 'a').plan());
  const result = Old.of(api, 'a').work();
  await world.clock.advance(500);
  await serve('s2', [Book, release(() => 'done', { state: { added: 1 }, retry: { attempts: 2 } })]);
  await run(service.stop());
  expect(await run(result)).toBe('done');
  await world.clock.advance(20_000);
  expect(await run(Book.of(api, 'b').entries())).toEqual(['called', 'planned']);
});
