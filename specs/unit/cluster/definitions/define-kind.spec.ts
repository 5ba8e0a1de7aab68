// Users' kinds, through the public exports: the two examples, and the definitions that defineKind rejects.
import * as t from 'io-ts';
import { assign, createMachine, enqueueActions } from 'xstate';
import { Database } from '../../../../examples/kinds/database.ts';
import { Order } from '../../../../examples/kinds/order.ts';
import { defineKind, startCluster } from '../../../../index.ts';
import { startKinds } from '../../../support/user-kinds.ts';

const lamp = (config: any, more: object = {}) =>
  defineKind({
    group: 'spec.dev',
    version: 'v1',
    kind: 'Lamp',
    spec: t.partial({ config: t.string }),
    events: t.type({ type: t.string }),
    machine: createMachine({ id: 'lamp', initial: 'off', ...config }),
    ...more,
  });

test('an order is paid and shipped, and stays until it is deleted', async () => {
  const { run, api } = await startKinds(Order);
  const order = api.actor(Order, 'a');
  expect((await run(order.apply({ cents: 5, payWithinSeconds: 60 }))).status.phase).toBe('unpaid');
  // @ts-expect-error: `pay` needs a payment.
  await expect(run(order.send({ type: 'pay' }))).rejects.toThrow(/payment/);
  // @ts-expect-error: only the effect reports this.
  await expect(run(order.send({ type: 'shipped', parcel: 'x' }))).rejects.toThrow(/an event for an Order/);
  await expect(run(order.send({ type: 'object.delete' } as any))).rejects.toThrow('is reserved');
  expect((await run(order.ask({ type: 'pay', payment: 'p1' }))).status).toEqual({
    phase: 'shipping',
    payment: 'p1',
  });
  expect((await run(order.get())).status).toMatchObject({
    phase: 'shipped',
    parcel: expect.stringMatching(/^parcel-/),
  });
  expect(await run(order.send({ type: 'cancel' }))).toBe(false);
  await expect(run(order.ask({ type: 'cancel' }))).rejects.toThrow(
    'Order "a" does not handle "cancel" in state "shipped"',
  );
  await run(order.delete());
  await expect(run(order.get())).rejects.toThrow('orders.example.dev "a" not found');
});

test('the codec validates a manifest, with field paths', async () => {
  const { run, api } = await startKinds(Order);
  const apply = (spec: string) =>
    run(api.apply(`{apiVersion: example.dev/v1, kind: Order, metadata: {name: a}, spec: ${spec}}`));
  await expect(apply('{cents: many}')).rejects.toThrow(
    /spec.cents: Invalid value: "many": must be number.*spec.payWithinSeconds: Required/,
  );
  expect(await apply('{cents: 1, payWithinSeconds: 9, tip: 2}')).toMatchObject([
    { warnings: ['unknown field "spec.tip"'] },
  ]);
});

test('two replicas share the actors; when one crashes, each due timer fires once', async () => {
  const { world, run, api, serve, service } = await startKinds(Order);
  await serve('s2');
  await world.clock.advance(5_000);
  const sources = new Set<string>();
  world.network
    .bus('tap')
    .subscribe('troupe.spec.fact.*.*.*.created', ({ data }) =>
      sources.add(JSON.parse(Buffer.from(data).toString()).source),
    );
  const facts = world.facts();
  const names = [...'abcdefghijkl'];
  await run(
    Promise.all(names.map((name) => api.actor(Order, name).apply({ cents: 1, payWithinSeconds: 1 }))),
  );
  expect([...sources].sort()).toEqual(['troupe/spec/s1', 'troupe/spec/s2']);
  service.crash();
  await world.clock.advance(30_000);
  expect(facts.filter((fact) => fact.endsWith('.expired')).sort()).toEqual(
    names.map((name) => `orders_example_dev.default.${name}.expired`),
  );
});

test('without a service, objects are readable, writes fail with NO_HOST, and the kind can be removed', async () => {
  const { run, api, service } = await startKinds(Order);
  await run(api.actor(Order, 'a').apply({ cents: 1, payWithinSeconds: 60 }));
  await run(service.stop());
  expect((await run(api.list('orders'))).items).toMatchObject([{ status: { phase: 'unpaid' } }]);
  await expect(run(api.delete('order', 'a'))).rejects.toMatchObject({ code: 'NO_HOST' });
  await run(api.delete('crd', 'orders.example.dev'));
  expect((await run(api.list('crd'))).items).toEqual([]);
});

test('a Database creates, repairs, scales and deletes its children', async () => {
  const cluster = await startCluster({ definitions: [Database], hosts: 2 });
  try {
    const database = cluster.actor(Database, 'main');
    const phase = (wanted: string) => database.until(({ status }) => status.phase === wanted);
    const until = async (kind: string, holds: (type: string, object: any) => boolean) => {
      for await (const { type, object } of cluster.watch(kind, { fieldSelector: 'metadata.name=main' }))
        if (holds(type, object)) return;
    };
    await database.apply({ image: 'redis', replicas: 1 });
    await phase('ready');
    const { metadata } = await cluster.delete('service', 'main');
    await until('service', (type, object) => type === 'ADDED' && object.metadata.uid !== metadata.uid);
    await database.apply({ image: 'redis', replicas: 2 });
    await phase('ready');
    expect((await cluster.get('sts', 'main')).status).toMatchObject({ readyReplicas: 2 });
    await database.delete();
    await cluster.pod('main-0').untilGone();
    expect((await cluster.list('sts')).items).toEqual([]);
  } finally {
    await cluster.close();
  }
});

test('a watched object is delivered once per change', async () => {
  const read = assign(({ context, event }: any) => ({
    seen: [...context.seen, event.watched[0]?.data.v ?? 'none'],
  }));
  const Lamp = lamp(
    { context: { seen: [] }, states: { off: { on: { 'related.changed': { actions: read } } } } },
    {
      watches: [{ kind: 'ConfigMap', references: ({ spec }: any) => [spec.config] }],
      status: ({ context }: any) => ({ seen: context.seen }),
    },
  );
  const { run, api } = await startKinds(Lamp);
  await run(api.actor(Lamp, 'a').apply({ config: 'c' }));
  for (const v of ['1', '2'])
    await run(api.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'c' }, data: { v } }));
  expect((await run(api.get('lamp', 'a'))).status).toEqual({ seen: ['none', '1', '2'] });
});

test('a machine that handles its deletion stays until its final state, and can message other actors', async () => {
  const states = {
    off: { on: { 'object.deleted': 'cooling' } },
    cooling: { entry: 'cancelOrder', after: { 5000: 'cold' } },
    cold: { type: 'final' },
  };
  const cancelOrder = async (_: any, { send }: any) => void (await send(Order, 'a', { type: 'cancel' }));
  const Lamp = lamp({ states }, { effects: { cancelOrder } });
  const { world, run, api } = await startKinds(Lamp, Order);
  await run(api.actor(Order, 'a').apply({ cents: 1, payWithinSeconds: 60 }));
  await run(api.actor(Lamp, 'a').apply({}));
  await run(api.delete('lamp', 'a'));
  expect([(await run(api.get('lamp', 'a'))).status, (await run(api.get('order', 'a'))).status]).toEqual([
    { phase: 'cooling' },
    { phase: 'cancelled' },
  ]);
  await world.clock.advance(5_000);
  expect((await run(api.list('lamps'))).items).toEqual([]);
});

test.each([
  [assign({ pattern: () => /a/ }), 'context.pattern is a RegExp'],
  [enqueueActions(({ enqueue }) => enqueue('nothing')), 'the effect nothing is missing'],
])('an error that appears only at run time fails only that event', async (actions, text) => {
  const Lamp = lamp({ states: { off: { on: { bad: { actions }, good: 'on' } }, on: {} } });
  const { run, api } = await startKinds(Lamp);
  for (const name of 'ab') await run(api.actor(Lamp, name).apply({}));
  await expect(run(api.actor(Lamp, 'a').send({ type: 'bad' }))).rejects.toThrow(text);
  expect(await run(api.actor(Lamp, 'b').send({ type: 'good' }))).toBe(true);
});

test('a step that enqueues an effect fails, since a crash could lose the effect', async () => {
  const light = jest.fn(async () => {});
  const actions = enqueueActions(({ enqueue }: any) => enqueue('light'));
  const Lamp = lamp({ states: { off: { on: { go: { actions } } } } }, { effects: { light } });
  const { api, run } = await startKinds(Lamp);
  await run(api.actor(Lamp, 'a').apply({}));
  await expect(run(api.actor(Lamp, 'a').send({ type: 'go' }))).rejects.toThrow('requested by enqueueActions');
  expect(light).not.toHaveBeenCalled();
});

test.each<[object, RegExp]>([
  [{ invoke: { src: 'load' } }, /state lamp.off: the actor load is missing/],
  [{ exit: 'dim' }, /the effect dim is missing from `effects`/],
  [{ exit: 'light' }, /the effect light is requested on exit, so a crash could lose it/],
  [{ on: { go: { actions: 'light' } } }, /the effect light is requested on a transition/],
  [{ after: { 5: { actions: 'light' } } }, /the effect light is requested on a transition/],
  [{ type: 'final', entry: 'light' }, /the effect light is requested on entry to a final state/],
  [{ initial: 'a', states: { a: { type: 'final', entry: 'light' } } }, /on entry to a final state/],
  [{ initial: 'a', states: { a: { entry: 'light', always: 'b' }, b: {} } }, /that `always` leaves at once/],
  [{ after: { later: 'off' } }, /the delay later is missing/],
  [{ entry: { type: 'light', params: ({ event }: any) => event.watts } }, /assign the values to the context/],
])('defineKind rejects an incomplete machine: %j', (off, text) => {
  expect(() => lamp({ states: { off } }, { effects: { light: async () => {} } })).toThrow(text);
});

test.each<[object, string]>([
  [{ own: [] }, 'unknown option "own"'],
  [{ compatibility: '0.5' }, 'unknown option "compatibility"'],
  [{ owns: ['Nothing'] }, '"Nothing" is no built-in kind'],
  [{ group: 'nodots' }, 'should be a domain with at least one dot'],
  [{ spec: {} }, 'must be io-ts codecs'],
])('defineKind rejects an invalid option: %j', (options, text) => {
  expect(() => lamp({ states: { off: {} } }, options)).toThrow(text);
});
