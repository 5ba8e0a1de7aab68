// The options `stateSchema` and `contextSchema`: what fits, and that no code runs on an actor that does not.
import { defineHandlers, defineKind } from 'troupe/actors';
import { assign, createMachine } from 'xstate';
import { z } from 'zod';
import { DataSchema } from '../../../actors/machines/index.ts';
import { publicSnapshot } from '../../../library/http/snapshots.ts';
import { recordAt, startKinds } from '../../support/user-kinds.ts';

const KEY = 'accounts_actors_troupe_dev.default.ada';
const item = z.object({ cents: z.number() });
const date = (ms: number) => ({ $troupe: 'Date', value: new Date(ms).toISOString() });
const map = (value: object) => ({ $troupe: 'Map', value: [['key', value]] });
const fail = () => {
  throw new Error('broken');
};

test.each<[z.ZodType, unknown, string | undefined]>([
  [z.array(item), [{ cents: 1 }], undefined],
  [
    z.array(item),
    [{ cents: 1 }, { cents: '1' }],
    'context.value[1].cents does not fit contextSchema: Invalid',
  ],
  [
    z.array(item),
    [{ cents: 1, paid: true }],
    'value[0].paid does not fit contextSchema: the schema does not',
  ],
  [z.looseObject({}), { paid: true }, undefined],
  [z.number().optional(), undefined, undefined],
  [z.number().default(3), 1, undefined],
  [z.number().default(3), undefined, 'a default of the schema is not stored'],
  [z.object({ cents: z.number().default(3) }), {}, 'value.cents does not fit contextSchema: it is missing'],
  [z.coerce.number(), '1', 'the schema changes this value'],
  [item.catch({ cents: 0 }), null, 'the schema changes this value'],
  [item.transform(() => null), { cents: 0 }, 'the schema changes this value'],
  [z.array(item).transform((all) => [...all, ...all]), [{ cents: 0 }], 'the schema changes this value'],
  [z.object({}).transform(() => []), {}, 'the schema changes this value'],
  [z.object({}).transform(() => new Map()), {}, 'the schema changes this value'],
  [z.coerce.date(), date(1), undefined],
  [z.date().transform(() => new Date(0)), date(1), 'the schema changes this value'],
  [z.map(z.string(), item), map({ cents: 1 }), undefined],
  [z.map(z.string(), item), map({ cents: 1, paid: true }), 'context.value[0][1].paid does not fit'],
  [z.number().refine(async () => true), 1, 'validates asynchronously'],
])('case %#: only data that the schema returns unchanged fits', (schema, value, expected) => {
  const declared = new DataSchema(z.object({ value: schema }), { hasObject: false });
  const message = declared.misfitIn({ value })?.message;
  expect(message).toEqual(expected && expect.stringContaining(expected));
});

test('a schema that throws fits nothing, and the object of a kind with a spec is not checked', () => {
  const throwing = new DataSchema({ '~standard': { version: 1, validate: fail } }, { hasObject: false });
  expect(throwing.misfitIn({})?.message).toContain('the schema throws: broken');
  expect(new DataSchema(item, { hasObject: true }).misfitIn({ cents: 1, object: {} })).toBeUndefined();
});

test('a definition is refused for an initial state that does not fit, and for an asynchronous schema', () => {
  const handlers = (stateSchema: any) => () =>
    defineHandlers({ kind: 'Account', state: { cents: 0, tip: 0 }, stateSchema, mutations: { touch() {} } });
  expect(handlers(item)).toThrow('Account: the initial state.tip does not fit stateSchema');
  expect(handlers({})).toThrow('a Standard Schema');
  const contextSchema = z.object({}).refine(async () => true);
  expect(() => defineKind({ kind: 'Account', machine: createMachine({}), contextSchema })).toThrow(
    'asynchronously',
  );
});

test('the schema gives the type of the state', async () => {
  const Account = defineHandlers({
    kind: 'Account',
    stateSchema: z.object({
      plan: z.enum(['free', 'pro']),
      items: z.array(item),
      since: z.date().optional(),
    }),
    state: { plan: 'free', items: [] },
    mutations: {
      buy({ state }, cents: number) {
        state.since ??= new Date(5);
        state.items.push({ cents });
        return state.plan;
      },
      spoil({ state }) {
        // @ts-expect-error The schema has no such plan.
        state.plan = 'gold';
      },
    },
  });
  const { run, api } = await startKinds(Account);
  const plan: 'free' | 'pro' = await run(Account.of(api, 'ada').buy(3));
  expect(plan).toBe('free');
  // @ts-expect-error The initial state lacks a field.
  expect(() => defineHandlers({ kind: 'A', stateSchema: item, state: {}, mutations: { a() {} } })).toThrow();
  const machine = createMachine({ context: { cents: '' } });
  // @ts-expect-error The machine has another type.
  defineKind({ kind: 'A', machine, contextSchema: item });
});

/** The data that the kind's functions have seen. */
let seen: any[] = [];
const see = (data: any) => {
  seen.push({ ...data });
  return { ...data };
};

const SORTS = {
  mutation: (stateSchema: any, state: any): any =>
    defineHandlers({
      kind: 'Account',
      stateSchema,
      state,
      mutations: { set: ({ state }, input: object) => see(Object.assign(state, input)) && 1 },
      queries: { read: ({ state }) => see(state) },
      schedules: { tick: { cron: '* * * * *', event: { type: 'set', input: {} } } },
      publicState: see,
    }),
  handler: (stateSchema: any, state: any): any =>
    defineHandlers({
      kind: 'Account',
      stateSchema,
      state,
      handlers: { set: async ({ state }, input: object) => see(Object.assign(state, input)) && 1 },
      queries: { read: ({ state }) => see(state) },
      schedules: { tick: { cron: '* * * * *', event: { type: 'set', input: {} } } },
      publicState: see,
    }),
  machine: (contextSchema: any, context: any): any =>
    defineKind({
      kind: 'Account',
      contextSchema,
      machine: createMachine({
        context,
        on: {
          set: { actions: assign(({ context, event }) => see({ ...context, ...event.input })) },
          'object.deleted': { actions: ({ context }) => void see(context) },
        },
        always: { guard: ({ context }) => !see(context), actions: assign({}) },
      }),
      status: ({ context }) => see(context),
      replies: { read: ({ context }) => see(context) },
      schedules: { tick: { cron: '* * * * *', event: { type: 'set', input: {} } } },
      publicContext: ({ context }) => see(context),
    }),
};

describe.each(Object.entries(SORTS))('a %s', (sort, define) => {
  async function start(schema: z.ZodType, initial: object) {
    const Account = define(schema, initial);
    const { run, serve, api, service, world } = await startKinds(Account);
    const actor = api.actor(Account, 'ada') as any;
    const call = (type: string, input?: object): Promise<any> =>
      run(sort === 'machine' ? actor.ask({ type, input }) : Account.of(api, 'ada')[type](input));
    const edit = (data: object) => run(actor.edit({ context: sort === 'machine' ? data : { state: data } }));
    const stuck = async () => (await recordAt(world, KEY))!.actor.stuck;
    return { run, serve, api, service, world, call, edit, stuck };
  }

  test('that breaks the schema fails like an exception, and so does an edit', async () => {
    const { call, edit, stuck } = await start(item, { cents: 0 });
    await call('set', { cents: 5 });
    for (const data of [{ cents: 'many' }, { tip: 1 }]) {
      const message = expect.stringContaining(`.${Object.keys(data)[0]} does not fit`);
      await expect(call('set', data)).rejects.toMatchObject({ code: 'STEP_FAILED', message });
      await expect(edit(data)).rejects.toMatchObject({ code: 'INVALID', message });
    }
    expect([await call('read'), await stuck()]).toEqual([{ cents: 5 }, undefined]);
  });

  test('gets the initial value of a field that the schema gains', async () => {
    const { call, run, serve, service } = await start(item, { cents: 0 });
    await call('set', { cents: 5 });
    await run(service.stop());
    await serve('s2', [define(item.extend({ tip: z.number() }), { cents: 0, tip: 1 })]);
    expect(await call('read')).toEqual({ cents: 5, tip: 1 });
  });

  const optional = z.number().optional();
  test.each<[z.ZodType, object, z.ZodType, string]>([
    [item.extend({ since: optional }), { since: 1 }, item.extend({ startedAt: optional }), 'add it to `'],
    [
      item.extend({ all: z.array(item).optional() }),
      { all: [{ cents: 1 }] },
      item.extend({ all: z.array(z.number()).optional() }),
      '.all[0] does not fit',
    ],
    [
      item.extend({ last: item.nullish() }),
      { last: { cents: 1 } },
      item.extend({ last: z.object({ total: optional }).nullish() }),
      '.last = TODO_VALUE',
    ],
  ])(
    'is refused a release whose schema a stored actor does not fit (%#)',
    async (before, data, after, text) => {
      const { call, run, serve, service } = await start(before, { cents: 0 });
      await call('set', data);
      await run(service.stop());
      seen = [];
      await expect(serve('s2', [define(after, { cents: 0 })])).rejects.toThrow(text);
      expect(seen).toEqual([]);
    },
  );

  test('may change the initial type of a field that its schema allows, and cannot go back to a schema without a stored field', async () => {
    const nullable = z.object({ cents: z.number().nullable() });
    const { call, run, serve, service } = await start(nullable, { cents: null });
    await call('set', {});
    await run(service.stop());
    const next = await serve('s2', [define(nullable.extend({ tip: optional }), { cents: 0 })]);
    await call('set', { tip: 1 });
    await run(next.stop());
    await expect(serve('s3')).rejects.toThrow('.tip does not fit');
  });

  test.each<[string, z.ZodType, object, string | undefined]>([
    ['a renamed field', z.object({ total: z.number() }), { total: 0 }, 'does not declare the field "cents"'],
    ['the same in a strict schema', z.strictObject({ total: z.number() }), { total: 0 }, '"cents"'],
    ['another type', z.object({ cents: z.string() }), { cents: '' }, 'from number to string'],
    [
      'a field that became optional',
      z.object({ cents: optional, total: z.number() }),
      { total: 0 },
      undefined,
    ],
    ['both types', z.object({ cents: z.string().or(z.number()) }), { cents: '' }, undefined],
  ])('is checked against running replicas that have no actor yet: %s', async (_, after, initial, refusal) => {
    const { serve } = await start(item, { cents: 0 });
    const message = await serve('s2', [define(after, initial)]).then(() => undefined, String);
    expect(message).toEqual(
      refusal && expect.stringMatching(`${refusal}.*running replicas can still store it`),
    );
  });

  describe('whose schema keeps unknown fields', () => {
    const loose = z.looseObject;
    const nested = (shape: z.ZodRawShape) => z.object({ plan: loose(shape) });

    test.each<[string, z.ZodType, object, object, z.ZodType, object]>([
      ['cents', item.loose(), { cents: 0 }, { cents: 5 }, loose({ total: z.number() }), { total: 0 }],
      ['since', loose({ since: optional }), {}, { since: 5 }, loose({ startedAt: optional }), {}],
      [
        'plan.cents',
        nested({ cents: optional }),
        { plan: { cents: 0 } },
        { plan: { cents: 5 } },
        nested({ total: optional }),
        { plan: { total: 0 } },
      ],
    ])('is refused a release that renames %s', async (path, before, initial, data, after, nextInitial) => {
      const { call, run, serve, service } = await start(before, initial);
      await call('set', data);
      await run(service.stop());
      const message = await serve('s2', [define(after, nextInitial)]).then(() => 'accepted', String);
      expect(message).toContain(`does not declare the field "${path}"`);
      expect(message).toMatch(/add it with its type to `(state|context)Schema`/);
    });

    test('is refused a rename while the former release can still store the field', async () => {
      const { serve } = await start(item.loose(), { cents: 0 });
      const renamed = define(loose({ total: z.number() }), { total: 0 });
      await expect(serve('s2', [renamed])).rejects.toThrow('running replicas can still store it');
      await serve('s3', [define(loose({ cents: optional, total: z.number() }), { total: 0 })]);
    });

    test.each<[string, z.ZodType]>([
      ['an optional field', loose({ cents: optional, total: z.number() })],
      ['a field of any type', z.object({ cents: z.unknown(), total: z.number() }).partial()],
      ['a table', z.record(z.string(), z.number())],
    ])('starts if it declares the stored field as %s', async (_, after) => {
      const { call, run, serve, service } = await start(item.loose(), { cents: 0 });
      await call('set', { cents: 5 });
      await run(service.stop());
      await serve('s2', [define(after, { total: 0 })]);
      expect(await call('read')).toEqual({ cents: 5, total: 0 });
    });

    test('can go back to a release without a stored field', async () => {
      const { call, run, serve, service } = await start(item.loose(), { cents: 0 });
      await run(service.stop());
      const next = await serve('s2', [
        define(item.extend({ tip: z.number() }).loose(), { cents: 0, tip: 1 }),
      ]);
      await call('set', { tip: 2 });
      await run(next.stop());
      await serve('s3');
      expect(await call('read')).toEqual({ cents: 0, tip: 2 });
    });
  });

  test('is told how to rename a field that a strict schema rejects', async () => {
    const { call, run, serve, service } = await start(item.strict(), { cents: 0 });
    await call('set', { cents: 5 });
    await run(service.stop());
    const renamed = define(z.strictObject({ total: z.number() }), { total: 0 });
    await expect(serve('s2', [renamed])).rejects.toThrow(/Unrecognized key.*If it is now called "total"/s);
  });

  test('is told to convert a field that does not fit, although another has left the initial value', async () => {
    const { call, run, serve, service } = await start(item.extend({ tip: optional }), { cents: 0, tip: 0 });
    await call('set', { cents: 5 });
    await run(service.stop());
    const changed = define(z.object({ cents: z.string(), tip: optional }), { cents: '' });
    await expect(serve('s2', [changed])).rejects.toThrow('1-convert-cents');
  });

  test('is refused a change of a schema whose library gives no JSON Schema', async () => {
    const atLeast = (min: bigint): any => {
      const validate = (value: any) => (value.cents < min ? { issues: [{ message: 'too low' }] } : { value });
      return { min, '~standard': { version: 1, validate } };
    };
    const { call, run, serve, service } = await start(atLeast(-9n), { cents: 0 });
    await call('set', { cents: -5 });
    await run(service.stop());
    await expect(serve('s2', [define(atLeast(0n), { cents: 0 })])).rejects.toThrow('too low');
  });

  test('gets no new nested field that belongs to another member of a union', async () => {
    const card = z.object({ sort: z.literal('card'), last4: z.string() });
    const schema = (none: z.ZodRawShape, limits: z.ZodRawShape) =>
      z.object({
        method: z.union([card, z.object({ sort: z.literal('none'), ...none })]),
        limits: z.object(limits),
      });
    const { call, run, serve, service } = await start(schema({}, {}), {
      method: { sort: 'none' },
      limits: {},
    });
    const method = { sort: 'card', last4: '4242' };
    await call('set', { method });
    await run(service.stop());
    const initial = { method: { sort: 'none', why: '' }, limits: { daily: 9 } };
    await serve('s2', [define(schema({ why: z.string() }, { daily: z.number() }), initial)]);
    await call('set', {});
    expect(await call('read')).toEqual({ method, limits: { daily: 9 } });
  });

  describe('on an actor that does not fit a change which no digest shows', () => {
    async function startWithMisfit() {
      const all = await start(item, { cents: 0 });
      await all.call('set', { cents: -5 });
      await all.run(all.service.stop());
      seen = [];
      const definition = define(
        item.refine(({ cents }) => cents >= 0),
        { cents: 0 },
      );
      await all.serve('s2', [definition]);
      return { ...all, definition };
    }

    test('does not run, and the actor is stuck until an edit', async () => {
      const { call, edit, stuck, world, definition } = await startWithMisfit();
      await world.clock.advance(200_000);
      expect(await stuck()).toContainEqual(expect.objectContaining({ reason: 'Unreadable' }));
      await expect(call('read')).rejects.toThrow('does not fit');
      await expect(call('set', { cents: 1 })).rejects.toThrow('does not fit');
      const target = {
        definition,
        id: { plural: definition.kind.plural, namespace: 'default', name: 'ada' },
      };
      const record = await recordAt(world, KEY);
      expect(() => publicSnapshot(target, { revision: 1, record }, 0)).toThrow('does not fit');
      expect(seen).toEqual([]);
      await edit({ cents: 7 });
      expect([await call('read'), await stuck()]).toEqual([{ cents: 7 }, undefined]);
    });

    test('does not run when the actor is deleted', async () => {
      const { api, run, world } = await startWithMisfit();
      await expect(run(api.delete('accounts', 'ada'))).rejects.toThrow('does not fit');
      for (let tries = 0; tries < 20 && (await recordAt(world, KEY)); tries += 1)
        await run(api.delete('accounts', 'ada').catch(() => {}));
      expect([await recordAt(world, KEY), seen]).toEqual([undefined, []]);
    });
  });

  test('leaves an actor that does not fit to the former release, and lists it once that has stopped', async () => {
    const { call, run, serve, service, stuck, world } = await start(
      item.extend({ since: z.number().optional() }),
      { cents: 0 },
    );
    await serve('s2', [define(item.extend({ startedAt: z.number().optional() }), { cents: 0 })]);
    await call('set', { since: 5 }).catch(() => {});
    await run(service.stop());
    seen = [];
    await world.clock.advance(200_000);
    const record = await recordAt(world, KEY);
    expect(JSON.stringify(record!.actor.context)).toContain('"since":5');
    expect([(await stuck())?.[0]?.reason, seen]).toEqual(['Unreadable', []]);
  });
});

test('a machine that has ended gets the initial value of a field that the schema gains', async () => {
  const define = (contextSchema: any, context: object): any => {
    const states = { open: { on: { end: 'ended' } }, ended: { type: 'final' } } as const;
    return defineKind({
      kind: 'Account',
      contextSchema,
      machine: createMachine({ context, initial: 'open', states }),
    });
  };
  const Account = define(item, { cents: 0 });
  const { run, serve, api, service } = await startKinds(Account);
  await run(api.actor(Account, 'ada').send({ type: 'end' } as never));
  await run(service.stop());
  await serve('s2', [define(item.extend({ tip: z.number() }), { cents: 0, tip: 1 })]);
  expect((await run(api.get('accounts', 'ada'))).status).toEqual({
    phase: 'ended',
    context: { cents: 0, tip: 1 },
  });
});

test('an upgrade that modifies its argument passes both checks of a record', async () => {
  const define = (field: string, upgrades: any[]): any =>
    defineKind({
      kind: 'Account',
      contextSchema: z.object({ [field]: z.number() }),
      machine: createMachine({ context: { [field]: 0 }, on: { set: { actions: assign({ [field]: 5 }) } } }),
      upgrades,
    });
  const rename = (from: string, to: string) => (record: any) => {
    const { context } = record.actor;
    if (!(from in context)) fail();
    context[to] = context[from];
    delete context[from];
    return record;
  };
  const Account = define('cents', []);
  const { run, serve, api, service } = await startKinds(Account);
  await run(api.actor(Account, 'ada').send({ type: 'set' } as never));
  await run(service.stop());
  const upgrade = { name: 'total', up: rename('cents', 'total'), down: rename('total', 'cents') };
  await serve('s2', [define('total', [upgrade])]);
  expect((await run(api.get('accounts', 'ada'))).status).toMatchObject({ context: { total: 5 } });
});
