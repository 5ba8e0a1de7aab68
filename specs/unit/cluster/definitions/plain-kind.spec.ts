// Kinds from a machine alone: defaults, Standard Schemas, IDs and creation by the first message.
import fc from 'fast-check';
import { assign, setup } from 'xstate';
import { z } from 'zod';
import { Order } from '../../../../examples/kinds/order.ts';
import { defineKind, idOf } from '../../../../index.ts';
import { resolveActor } from '../../../../messaging/actor-address.ts';
import { idOfKey, keyOf } from '../../../../messaging/identity.ts';
import { actorNameErrors } from '../../../../schemas/custom/actor-name.ts';
import { startKinds } from '../../../support/user-kinds.ts';

const machine = setup({
  types: {} as {
    context: { total: number; object: string };
    input: { total?: number };
    events: { type: 'add'; cents: number } | { type: 'close' } | { type: 'reopen' };
  },
}).createMachine({
  context: ({ input }) => ({ total: input.total ?? 0, object: 'its own' }),
  initial: 'open',
  states: {
    open: {
      on: {
        add: { actions: assign({ total: ({ context, event }) => context.total + event.cents }) },
        close: 'closed',
      },
    },
    closed: { on: { reopen: 'open' } },
  },
});
const Cart = defineKind({ kind: 'Cart', machine });
const add = { type: 'add', cents: 1 } as const;

test('a kind needs only a name and a machine, whose input is the spec', async () => {
  const { run, api } = await startKinds(Cart);
  const cart = api.actor(Cart, 'a');
  await run(cart.apply({ total: 5 }));
  await run(cart.send(add));
  const { apiVersion, status } = await run(cart.get());
  expect([apiVersion, status]).toEqual([
    'actors.troupe.dev/v1',
    { phase: 'open', context: { total: 6, object: 'its own' } },
  ]);
  expect(status.context.total satisfies number).toBe(6);
  // @ts-expect-error: the machine has no such event.
  expect(await run(cart.send({ type: 'other' }))).toBe(false);
  await run(api.apply('{apiVersion: actors.troupe.dev/v1, kind: Cart, metadata: {name: b}}'));
  expect((await run(api.actor(Cart, 'b').get())).status.context.total).toBe(0);
});

test('200 concurrent first messages create the actor once, and the next one after a deletion creates it again', async () => {
  const { world, run, api } = await startKinds(Cart);
  const facts = world.facts();
  const cart = api.actor(Cart, 'a');
  await run(Promise.all(Array.from({ length: 200 }, () => cart.send(add))));
  const first = await run(cart.get());
  expect(first.status.context.total).toBe(200);
  expect(facts.filter((fact) => fact.endsWith('.created'))).toHaveLength(1);
  await run(cart.delete());
  await run(cart.send(add));
  const second = await run(cart.get());
  expect(second.status.context.total).toBe(1);
  expect(second.metadata.uid).not.toBe(first.metadata.uid);
});

test('a first message that is refused creates nothing', async () => {
  const { run, api } = await startKinds(Cart, Order);
  await expect(run(api.actor(Cart, 'a').ask({ type: 'reopen' }))).rejects.toThrow('does not handle "reopen"');
  await expect(run(api.actor(Cart, { namespace: 'none', id: 'a' }).send(add))).rejects.toThrow(
    'namespaces "none" not found',
  );
  await expect(run(api.actor(Order, 'a').send({ type: 'cancel' }))).rejects.toMatchObject({
    code: 'NOT_FOUND',
  });
  expect((await run(api.list('carts'))).items).toEqual([]);
});

test('different strings are different actors, which lists and handles name', async () => {
  const { run, api } = await startKinds(Cart);
  const ids = [
    'Ada@example.com',
    'ada@example.com',
    'cus_AbC',
    'a',
    'default/a',
    'a~2Fb',
    'a/b',
    '',
    '.',
    '..',
    '_',
  ];
  ids.push('*', '>', 'a b\r\n\x1b[2J', 'a=b,c\\', '100%', '名前🙂', '\ud800', '\ufffd');
  await run(Promise.all(ids.map((id, cents) => api.actor(Cart, id).send({ type: 'add', cents }))));
  const { items } = await run(api.resource(Cart).list());
  expect(ids.map((id) => items.find((item) => idOf(item) === id)?.status.context.total)).toEqual([
    ...ids.keys(),
  ]);
  expect(items.map(({ metadata }) => metadata.name)).toContain('Ada@example.com');
  const long = ['名'.repeat(170), `${'/'.repeat(5_000)}a`, `${'/'.repeat(5_000)}b`];
  await run(Promise.all(long.map((id) => api.actor(Cart, id).send(add))));
  for (const id of long) expect((await run(api.actor(Cart, id).get())).status.context.total).toBe(1);
  for (const id of ['a=b,c\\', 'a/b', '']) await run(api.actor(Cart, id).until(() => true));
});

test('the machine reads its ID as self.id', async () => {
  const own = setup({}).createMachine({
    context: ({ self }) => ({ created: self.id, later: '' }),
    on: { read: { actions: assign({ later: ({ self }) => self.id }) } },
  });
  const User = defineKind({ kind: 'User', machine: own });
  const { run, api } = await startKinds(User);
  await run(api.actor(User, 'Ada L/1').send({ type: 'read' }));
  expect((await run(api.actor(User, 'Ada L/1').get())).status.context).toEqual({
    created: 'Ada L/1',
    later: 'Ada L/1',
  });
});

test('an ID survives its name and key, and a kind with a spec still reads namespace/name', () => {
  const units = fc.constantFrom(...'~~2Fu0/%._= aA\n\u2028é', '\ud800', '\udc00');
  fc.assert(
    fc.property(fc.string({ unit: units, maxLength: 8 }), (id) => {
      const { name } = idOfKey(keyOf(resolveActor(Cart.kind, id)));
      expect([idOf({ metadata: { name } }), actorNameErrors(name)]).toEqual([id, []]);
    }),
    { seed: 1, numRuns: 2_000 },
  );
  expect(actorNameErrors('a b')).toEqual(['must be written as "a~20b"']);
  expect(resolveActor(Order.kind, 'shop/first')).toMatchObject({
    namespace: 'default',
    name: 'shop~2Ffirst',
  });
  expect(resolveActor(Order.kind, 'https://a')).toMatchObject({
    namespace: 'default',
    name: 'https:~2F~2Fa',
  });
  expect(resolveActor(Order.kind, { id: 'shop/first' }, 'own')).toMatchObject({
    namespace: 'own',
    name: 'shop~2Ffirst',
  });
});

test('zod validates the spec and the events, and describes the spec', async () => {
  const Till = defineKind({
    kind: 'Till',
    machine,
    spec: z.object({ owner: z.string(), limits: z.array(z.number().positive()).default([9]) }),
    events: z.object({ type: z.literal('add'), cents: z.number().int() }),
    createOnMessage: ({ id }) => ({ owner: id }),
    status: ({ id, context, object }) => ({ id, total: context.total, limit: object.spec.limits[0] }),
  });
  const { run, api } = await startKinds(Till);
  const till = api.actor(Till, 'Ada L.');
  await expect(run(till.send({ type: 'add', cents: 0.5 }))).rejects.toThrow(
    /an event for a Till: cents: .*int/,
  );
  // @ts-expect-error: `events` does not list it.
  await expect(run(till.send({ type: 'close' }))).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  await run(till.send(add));
  expect(await run(till.get())).toMatchObject({
    spec: { owner: 'Ada L.', limits: [9] },
    status: { id: 'Ada L.', total: 1, limit: 9 },
  });
  expect((await run(till.apply({ owner: 'Ada' }))).spec.limits satisfies number[]).toEqual([9]);
  // @ts-expect-error: the spec needs an owner.
  await expect(run(till.apply({ limits: [-1] }))).rejects.toThrow(/spec.limits\[0\]: Invalid value: -1/);
  await expect(run(till.apply({ owner: 'a', tip: 1 } as any))).rejects.toThrow('unknown field "spec.tip"');
  expect(Till.crd!.spec.versions[0].schema.openAPIV3Schema.properties.spec).toMatchObject({
    required: ['owner'],
    properties: { owner: { type: 'string' }, limits: { items: { type: 'number' } } },
  });
});

test.each([
  [z.object({ n: z.number().transform((n) => n + 1) }), 'must accept its own output'],
  [z.object({ n: z.number() }).refine(async () => true), 'validates asynchronously'],
])('a spec schema that cannot work on a stored object says why', async (spec, text) => {
  const Till = defineKind({ kind: 'Till', machine, spec });
  const { run, api } = await startKinds(Till);
  await expect(run(api.actor(Till, 'a').apply({ n: 1 }))).rejects.toThrow(text);
});
