// Standalone replicas do not follow users' kinds. These specs cover everything that needs those records all the same.
import { assign, createMachine, fromCallback } from 'xstate';
import { hostFamilies } from '../../../actors/resources/index.ts';
import { pageId, receiptPage } from '../../../actors/runtime/store/pages/request-pages.ts';
import { type Standalone, startStandalone } from '../../../actors/user-kinds/standalone.ts';
import { defineKind } from '../../../index.ts';
import { encode } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { CARTS, cartKind, cartNames, FEW_IDLE, REMINDER_MS } from '../../support/idle-actors.ts';
import { KernelWorld } from '../../support/kernel-world.ts';

const Cart = cartKind();
const Note = defineKind({ group: 'spec.dev', kind: 'Note', machine: createMachine({}) });
let running = 0;
const listen = fromCallback(() => {
  running += 1;
  return () => void running--;
});
const Line = defineKind({
  group: 'spec.dev',
  kind: 'Line',
  machine: createMachine({
    context: { n: 0 },
    initial: 'closed',
    on: { add: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
    states: { closed: { on: { open: 'open' } }, open: { invoke: { src: listen } } },
  }),
  replies: { add: ({ context }) => context.n },
});
const namesOf = ({ items }: any) => items.map(({ metadata }: any) => metadata.name);

async function start(definitions: any[] = [Cart], count = 2) {
  const world = new KernelWorld();
  const { clock, network } = world;
  const api: any = world.client();
  const run = async (work: Promise<any>) => {
    const result = await clock.until(work);
    await clock.advance(100);
    return result;
  };
  const replicas: Standalone[] = [];
  const add = async (kinds = definitions) => {
    const name = `r${replicas.length}`;
    const options = { world: world.of(name), cluster: 'spec', name, definitions: kinds, limits: FEW_IDLE };
    replicas.push(await run(startStandalone(options)));
  };
  while (replicas.length < count) await add();
  await clock.advance(6_000);
  running = 0;
  const send = (name: string, type: string) => run(api.actor(Cart, name).send({ type }));
  const bucket = await run(network.store('spec').bucket('troupe_spec'));
  const ownerOf = (plural: string, name: string) =>
    replicas.findIndex(({ hosts }) =>
      hosts.some((host) => host.owns({ plural, namespace: 'default', name })),
    );
  const watch = (options: object) => {
    const events: string[] = [];
    const stop = new AbortController();
    const read = async () => {
      for await (const { type, object } of api.watch('carts', { ...options, signal: stop.signal }))
        if (object.metadata.name) events.push(`${type} ${object.metadata.name}`);
    };
    read().catch(({ code }) => events.push(code));
    return { events, stop };
  };
  return { world, clock, network, api, run, replicas, add, send, bucket, ownerOf, watch };
}

test('a small kind is listed by name and a large one completely, and both are followed only for a while', async () => {
  const { api, run, send, clock, network, replicas } = await start();
  for (const name of ['b', 'c', 'a']) await send(name, 'add');
  const first = await run(api.list('carts', { limit: 2 }));
  await run(api.delete('carts', 'c'));
  const second = await run(api.list('carts', { limit: 2, continue: first.metadata.continue }));
  expect([first, second].map(namesOf)).toEqual([['a', 'b'], ['c']]);
  await clock.advance(130_000);
  const readers = new Set<string>();
  network.faults = {
    onWatch: (client, _, key) => {
      if (key.startsWith(CARTS)) readers.add(client);
      return 'ok';
    },
  };
  await run(Promise.all(cartNames(40).map((name) => api.actor(Cart, name).send({ type: 'add' }))));
  // The indexer reads the headers.
  expect(readers.size).toBe(1);
  expect(namesOf(await run(api.list('carts'))).sort()).toEqual(['a', 'b', ...cartNames(40)]);
  expect(replicas.map(({ kernel }) => kernel.view.count(CARTS))).toEqual([0, 0]);
});

test.each([
  ['get', 'a', {}],
  ['list', '', {}],
  ['list', '', { fieldSelector: 'state=open' }],
  ['list', '', { fieldSelector: 'metadata.name=a' }],
])('resourceVersion=0 needs no store while the view is recent: %s %s %j', async (verb, name, selector) => {
  const { api, run, send, clock, network } = await start([Cart], 1);
  await send('a', 'add');
  const options = { ...selector, resourceVersion: '0' };
  const read = () => run(api.raw.ask(verb, { plural: CARTS, namespace: 'default', name }, { options }));
  await read();
  await send('a', 'add');
  const current = await run(api.get('carts', 'a'));
  network.faults = { onRead: () => 'lose' };
  const { value, warnings } = await read();
  expect([value.items ?? [value], warnings.length]).toEqual([[current], 1]);
  await clock.advance(5_000);
  await expect(read()).rejects.toMatchObject({ code: expect.stringMatching(/UNAVAILABLE|TIMEOUT/) });
});

test('a watch resumes from a revision at which no replica followed the kind', async () => {
  const { api, run, send, clock, bucket, watch } = await start();
  for (const name of 'abc') await send(name, 'add');
  const resourceVersion = `${await run(bucket.lastRevision())}`;
  await send('a', 'pay');
  for (const name of 'bbd') await send(name, 'add');
  await run(api.delete('carts', 'c'));
  const { events } = watch({ resourceVersion, fieldSelector: 'state=open' });
  await clock.advance(200_000);
  await send('d', 'pay');
  expect(events.join()).toBe('DELETED a,MODIFIED b,MODIFIED b,ADDED d,DELETED c,DELETED d');
});

test('a watch that cannot get every change starts again, unless it is of another actor', async () => {
  const { run, send, clock, bucket, watch } = await start([Cart], 1);
  for (const name of 'ab') await send(name, 'add');
  const resourceVersion = `${await run(bucket.lastRevision())}`;
  for (const name of `${'a'.repeat(70)}b`) await send(name, 'add');
  const one = watch({ resourceVersion, namespace: 'default', fieldSelector: 'metadata.name=b' });
  const all = watch({ resourceVersion });
  await clock.advance(1_000);
  expect([one.events, all.events]).toEqual([['MODIFIED b'], ['ADDED a', 'ADDED b']]);
});

test('a follower on any replica gets each version in order', async () => {
  const { api, run, send, replicas } = await start();
  const seen = replicas.map(({ kernel }) => {
    const items: unknown[] = [];
    const next = ({ record }: any) => items.push(record?.actor.context.items ?? '-');
    kernel.view.followers.follow(`${CARTS}.default.a`, { next, end: () => items.push('end') });
    return items;
  });
  for (const name of 'abaa') await send(name, 'add');
  await run(api.delete('carts', 'a'));
  expect(seen.map((items) => items.join(''))).toEqual(['123-', '123-']);
});

test.each(['the same', 'a new'])(
  'a retry after 70 commits gets its first reply from %s owner',
  async (which) => {
    const { world, api, run, clock, network, replicas, ownerOf } = await start([Line]);
    const slow: any = world.client('slow');
    await run(slow.actor(Line, 'a').ask({ type: 'add' }));
    network.faults = { onMessage: (_, to) => (to === 'slow' ? 'drop' : 'deliver') };
    const reply = slow.actor(Line, 'a').ask({ type: 'add' });
    await clock.advance(50);
    if (which === 'a new') await run(replicas[ownerOf('lines_spec_dev', 'a')]!.stop());
    for (let sent = 0; sent < 70; sent += 1) await clock.until(api.actor(Line, 'a').ask({ type: 'add' }));
    network.faults = {};
    expect(await run(reply)).toBe(2);
  },
);

test('an owner follows an operator at once, and resumes an actor even if the notice is lost', async () => {
  const { api, run, clock, network } = await start([Line]);
  const line = api.actor(Line, 'a');
  await run(line.send({ type: 'open' }));
  await run(line.pause());
  await clock.advance(400_000);
  network.faults = { onMessage: (_from, _to, subject) => (subject.includes('.mail.') ? 'drop' : 'deliver') };
  await run(line.resume());
  network.faults = {};
  expect([await run(line.ask({ type: 'add' })), running]).toEqual([1, 1]);
  await run(line.forceDelete());
  expect(running).toBe(0);
});

test('the timer of a commit whose outcome was unknown fires', async () => {
  const { api, run, send, clock, network } = await start([Cart], 1);
  await send('a', 'add');
  network.faults = {
    onWrite: (_client, _bucket, key) => (key.startsWith(CARTS) ? 'loseReply' : 'ok'),
    onRead: (_client, _bucket, key) => (key.startsWith(CARTS) ? 'lose' : 'ok'),
  };
  await expect(send('a', 'leave')).rejects.toMatchObject({ code: 'TIMEOUT' });
  await clock.advance(60_000);
  network.faults = {};
  await clock.advance(REMINDER_MS);
  expect(namesOf(await run(api.list('carts', { fieldSelector: 'state=reminded' })))).toEqual(['a']);
});

test.each([
  ['Background', []],
  ['Foreground', []],
  ['Orphan', ['n0', 'n1', 'n2', 'n3']],
])('%s deletion reaches the new dependents that another service runs', async (propagationPolicy, left) => {
  const { api, run, send, add, clock } = await start([Cart], 1);
  await add([Note]);
  const owners = [];
  for (const name of '0123') owners.push(await send(name, 'add').then(() => run(api.get('carts', name))));
  for (const {
    apiVersion,
    kind,
    metadata: { name, uid },
  } of owners) {
    const metadata = { name: `n${name}`, ownerReferences: [{ apiVersion, kind, name, uid }] };
    await clock.until(api.create({ apiVersion, kind: 'Note', metadata }));
    await clock.until(api.delete('carts', name, { propagationPolicy }));
  }
  await clock.advance(10_000);
  expect([await run(api.list('carts')), await run(api.list('notes'))].map(namesOf)).toEqual([[], left]);
});

test('the gauges count each actor once, also after a takeover, and no states of a large kind', async () => {
  const { api, run, send, replicas } = await start();
  const counts = async () => {
    const totals: Record<string, number> = {};
    for (const { name, values } of await run(hostFamilies(replicas.flatMap(({ hosts }) => hosts))))
      for (const { labels, value } of name === 'troupe_actors' ? values : [])
        totals[labels.state] = (totals[labels.state] ?? 0) + value;
    return totals;
  };
  for (const name of 'abcdef') await send(name, 'add');
  expect(await counts()).toEqual({ open: 6 });
  await send('a', 'pay');
  await run(api.actor(Cart, 'b').forceDelete());
  await run(api.delete('carts', 'c'));
  expect(await counts()).toEqual({ open: 3, paid: 1 });
  await run(replicas.pop()!.stop());
  expect(await counts()).toEqual({ open: 3, paid: 1 });
  await run(Promise.all(cartNames(40).map((name) => api.actor(Cart, name).send({ type: 'add' }))));
  expect(await counts()).toEqual({});
});

test('expired pages of receipts are removed, also behind those of a kind that keeps them longer', async () => {
  const { run, clock, bucket, replicas, add } = await start([Cart], 1);
  const keys = [];
  for (const [plural, hours] of [
    ['a_b', 24],
    ['c_d', -1],
  ] as const) {
    const id = pageId({ plural, namespace: 'default', name: 'a' }, 0);
    keys.push(keyOf(id));
    await run(
      bucket.put(keyOf(id), encode(receiptPage(id, [['k', clock.now() + hours * 3_600_000, 1, null]]))),
    );
  }
  await run(replicas[0]!.stop());
  await add();
  await clock.advance(10_000);
  const entries = await run(Promise.all(keys.map((key) => bucket.get(key))));
  expect(entries.map(({ operation }: any) => operation)).toEqual(['put', 'delete']);
});

test('deleting a definition deletes its actors', async () => {
  const { api, run, send, clock, bucket } = await start();
  await send('a', 'add');
  await run(api.delete('customresourcedefinitions', 'carts.spec.dev'));
  await clock.advance(10_000);
  expect((await run(bucket.get(`${CARTS}.default.a`))).operation).toBe('delete');
  expect(namesOf(await run(api.list('customresourcedefinitions')))).toEqual([]);
});

test('every replica notices a store that went back, also one that has written nothing', async () => {
  const { api, run, send, add, clock, network, replicas } = await start([Cart], 1);
  await add([Note]);
  await send('a', 'leave');
  const restore = network.buckets.get('troupe_spec')!.mark();
  for (const type of ['pay', 'add', 'add']) await send('a', type);
  await clock.advance(6_000);
  restore();
  await clock.advance(REMINDER_MS);
  expect(replicas.map(({ kernel }) => kernel.view.epoch > 0)).toEqual([true, true]);
  expect(namesOf(await run(api.list('carts', { fieldSelector: 'state=reminded' })))).toEqual(['a']);
});
