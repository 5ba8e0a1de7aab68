// The `inputs` and `queries` of `defineHandlers`.
import { Ajv2020 } from 'ajv/dist/2020.js';
import { type App, askActor, defineHandlers, defineKind, type HandlerContext, serve } from 'troupe/actors';
import { assign, createMachine } from 'xstate';
import { z } from 'zod';
import { recordAt, startKinds } from '../../support/user-kinds.ts';

const Tree = z.object({
  get children() {
    return z.array(Tree);
  },
});

const Shelf = defineHandlers({
  kind: 'Shelf',
  state: { items: [] as string[] },
  expireAfter: { idle: '1h' },
  inputs: {
    add: z.object({ name: z.string().transform((name) => [name]), count: z.number().int().default(1) }),
    plant: Tree,
    first: z.number().default(1),
    broken: z.void(),
    size: z.void(),
  },
  queries: {
    first: ({ state }, count) => state.items.sort().slice(0, count),
    size: ({ state }) => state.items.length,
    broken(): number {
      throw new RangeError('the secret is wrong');
    },
    late: () => Promise.reject(new Error('late')),
  },
  handlers: {
    async add({ state }, { name, count }) {
      return state.items.push(name.join('+').repeat(count));
    },
    plant: (_, tree) => tree.children.length,
    hang({ state }) {
      state.items.push('uncommitted');
      return new Promise<void>(() => {});
    },
    name: ({ id }: HandlerContext<object>, suffix: string) => id + suffix,
  },
});

const ignore = () => {};
const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };
const start = () => serve({ kinds: [Shelf], time: 'virtual', logger });

async function post(app: App, verb: string, event: object, more = {}) {
  const init = {
    method: 'POST',
    body: JSON.stringify(event),
    headers: { 'content-type': 'application/json', ...more },
  };
  const response = await app.handler({ authorize: () => true })(
    new Request(`http://localhost/actors/${Shelf.kind.plural.split('_')[0]}/a/${verb}`, init),
  );
  return [response.status, await response.json()];
}

test("a caller passes a schema's input, and the handler gets its output, also after it has waited", async () => {
  await using app = await start();
  const shelf = Shelf.of(app, 'a');
  await Promise.all(['c', 'b'].map((name) => app.actor(Shelf, 'a').send({ type: 'add', input: { name } })));
  const size: number = await shelf.add({ name: 'a', count: 2 });
  const first: string[] = await shelf.first();
  expect([size, first, await shelf.first(3), await shelf.name('!')]).toEqual([
    3,
    ['aa'],
    ['aa', 'b', 'c'],
    'a!',
  ]);
});

test('an invalid input is refused for every caller, also while a handler runs, and creates no actor', async () => {
  await using app = await start();
  const refusal = { code: 'BAD_REQUEST', message: expect.stringContaining('input.name: Invalid input') };
  const event = { type: 'add', input: { name: 1 } } as const;
  const expectRefusals = async () => {
    // @ts-expect-error: the name is a string.
    await expect(Shelf.of(app, 'a').add(event.input)).rejects.toMatchObject(refusal);
    // @ts-expect-error: the same.
    await expect(app.actor(Shelf, 'a').send(event)).rejects.toMatchObject(refusal);
    // @ts-expect-error: the count is a number.
    await expect(Shelf.of(app, 'a').first('1')).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    for (const verb of ['send', 'ask']) expect(await post(app, verb, event)).toMatchObject([400, refusal]);
  };
  await expectRefusals();
  await expect(app.actor(Shelf, 'a').get()).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await app.actor(Shelf, 'a').send({ type: 'hang' });
  await expectRefusals();
});

test('Ajv accepts with the OpenAPI document what the schemas accept', async () => {
  await using app = await start();
  const handler = app.handler({ authorize: () => true });
  const { components } = await (await handler(new Request('http://localhost/actors/openapi.json'))).json();
  const accepts = new Ajv2020({ strict: false }).compile({
    components,
    $ref: '#/components/schemas/ShelfEvent',
  });
  const events = [
    { type: 'add', input: { name: 'a' } },
    { type: 'plant', input: { children: [{ children: [] }] } },
    { type: 'first' },
    { type: 'name', input: 'a' },
    { type: 'add' },
    { type: 'add', input: { name: 'a', count: 1.5 } },
    { type: 'plant', input: { children: [{}] } },
    { type: 'other' },
  ];
  for (const [index, event] of events.entries())
    expect([event, accepts(event), (await post(app, 'ask', event))[0] === 200]).toEqual([
      event,
      index < 3,
      index < 3,
    ]);
});

test("queries read the committed state without a commit, and pass the same client's waiting calls", async () => {
  const { world, run, api } = await startKinds(Shelf);
  const shelf = Shelf.of(api, 'a');
  const record = () => recordAt(world, `${Shelf.kind.plural}.default.a`);
  expect([await run(shelf.size()), await record()]).toEqual([0, undefined]);
  for (const name of ['b', 'a']) await run(shelf.add({ name }));
  expect(await run(shelf.first())).toEqual(['a']);
  for (const waiting of [shelf.hang(), shelf.add({ name: 'c' })]) waiting.catch(ignore);
  await world.clock.advance(100);
  const [before, startedAt] = [await record(), world.clock.now()];
  expect(await world.clock.until(Promise.all([shelf.size(), shelf.size(), shelf.first()]))).toEqual([
    2,
    2,
    ['a'],
  ]);
  expect(world.clock.now() - startedAt).toBeLessThan(100);
  expect(await record()).toEqual(before);
  expect(before!.actor.context.state).toEqual({ items: ['b', 'a'] });
});

test.each(['missing', 'idle', 'busy'])(
  '[long] no caller of a query commits in an actor that is %s',
  async (state) => {
    const Bin = defineKind({
      kind: 'Bin',
      machine: createMachine({ on: { open: {} } }),
      replies: { size: () => 5 },
    });
    const Clerk = defineHandlers({
      kind: 'Clerk',
      state: {},
      handlers: {
        count: async ({ call }) => [
          await call(Shelf, 'a').size(),
          await call(Shelf, 'a')
            .broken()
            .catch((error) => error.details),
          await (call(Bin, 'a') as any).size(),
        ],
      },
    });
    const invoke = {
      src: askActor(Shelf),
      input: { id: 'a', event: { type: 'size' } },
      onDone: { target: 'idle', actions: assign({ size: ({ event }) => event.output }) },
    } as any;
    const Audit = defineKind({
      kind: 'Audit',
      machine: createMachine({
        initial: 'idle',
        states: { idle: { on: { count: 'asking' } }, asking: { invoke } },
      }),
    });
    const { world, run, api } = await startKinds(Shelf, Bin, Clerk, Audit);
    const shelf = api.actor(Shelf, 'a');
    const size = state === 'missing' ? 0 : 1;
    if (size)
      await run(
        Promise.all([Shelf.of(api, 'a').add({ name: 'a' }), api.actor(Bin, 'a').send({ type: 'open' })]),
      );
    if (state === 'busy') await run(shelf.send({ type: 'hang' }));
    const bucket = await run(world.network.store('reader').bucket('troupe_spec'));
    const revisions = async () => {
      await world.clock.advance(30_000);
      const entries = [Shelf, Bin].map(({ kind }) => bucket.get(`${kind.plural}.default.a`));
      return (await run(Promise.all(entries))).map((entry) => entry?.revision);
    };
    const before = await revisions();
    expect(await run(Clerk.of(api, 'a').count())).toEqual([
      size,
      { name: 'RangeError', troupeCode: 'STEP_FAILED' },
      5,
    ]);
    expect(await run(api.actor(Audit, 'a').ask({ type: 'count' }, { until: 'idle' }))).toMatchObject({
      status: { context: { size } },
    });
    const keyed = api.raw.ask(
      'ask',
      { plural: Shelf.kind.plural, namespace: 'default', name: 'a' },
      { body: { type: 'size' }, options: { requestId: 'a' } },
    );
    expect(await run(keyed)).toMatchObject({ value: { value: size } });
    expect(await revisions()).toEqual(before);
  },
);

test('a query that throws fails only its caller, and HTTP hides the message', async () => {
  await using app = await start();
  const shelf = Shelf.of(app, 'a');
  await shelf.add({ name: 'a' });
  await expect(shelf.broken()).rejects.toMatchObject({
    code: 'STEP_FAILED',
    message: expect.stringContaining('secret'),
  });
  await expect(shelf.late()).rejects.toThrow('the query "late" returned a promise');
  const answer = await post(app, 'ask', { type: 'broken' });
  expect(answer[0]).toBe(422);
  expect(JSON.stringify(answer)).not.toContain('secret');
  expect(await post(app, 'ask', { type: 'size' })).toEqual([200, { reply: 1 }]);
});

test.each([true, false])(
  'the exception of a query reaches each caller (the actor exists: %s)',
  async (exists) => {
    const find = () => {
      throw Object.assign(new RangeError('no such item'), { item: 7 });
    };
    const Box = defineHandlers({ kind: 'Box', state: {}, queries: { find }, handlers: { open: ignore } });
    const Bin = defineKind({ kind: 'Bin', machine: createMachine({ on: { open: {} } }), replies: { find } });
    const Clerk = defineHandlers({
      kind: 'Clerk',
      state: {},
      handlers: {
        box: ({ call }) =>
          call(Box, 'a')
            .find()
            .catch((error) => error.item),
        bin: ({ call }) => (call(Bin, 'a') as any).find().catch((error: any) => error.code),
      },
    });
    const { run, api } = await startKinds(Box, Bin, Clerk);
    if (exists) await run(Promise.all([Box.of(api, 'a').open(), api.actor(Bin, 'a').send({ type: 'open' })]));
    await expect(run(Box.of(api, 'a').find())).rejects.toMatchObject({
      code: 'STEP_FAILED',
      message: 'no such item',
      item: 7,
      details: { name: 'RangeError' },
    });
    expect(await run(Clerk.of(api, 'a').box())).toBe(7);
    expect((await run(api.list('deadletters'))).items).toEqual([]);
    expect(await run(Clerk.of(api, 'a').bin())).toBe('STEP_FAILED');
  },
);

test.each([
  [{ inputs: { b: z.string() } }, 'a schema for "b", which is neither a handler nor a query'],
  [{ inputs: { a: {} } }, 'must be a Standard Schema'],
  [{ queries: { a: () => 1 } }, '"a" names both a handler and a query'],
  [{ queries: { b: 1 } }, 'must be a function'],
  [{ queries: { b: async () => 1 } }, 'the query "b" cannot be async'],
  [{ queries: { 'a.b': () => 1 } }, '"a.b" cannot name a query'],
])('defineHandlers refuses invalid options (%#)', (options, message) => {
  expect(() =>
    defineHandlers({ kind: 'A', state: {}, handlers: { a: ignore }, ...options } as never),
  ).toThrow(message);
});
