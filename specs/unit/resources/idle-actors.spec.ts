// The idle actors of a large kind are in no view, and everything that needs them reads them from the store.
import { createMachine } from 'xstate';
import { CurrentValues, MAX_EXACT } from '../../../actors/runtime/store/compaction/current-values.ts';
import { defineKind } from '../../../index.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import {
  CARTS,
  Cart,
  cartKind,
  cartNames,
  heldIn,
  REMINDER_MS,
  startCarts,
} from '../../support/idle-actors.ts';

const namesOf = (items: any[]) => items.map(({ metadata }) => metadata.name).sort();
const referenceTo = ({ apiVersion, kind, metadata: { name, uid } }: any) => ({ apiVersion, kind, name, uid });
const configMap = (name: string, ...ownerReferences: object[]) =>
  ({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, ownerReferences } }) as any;
const Till = defineKind({
  group: 'spec.dev',
  kind: 'Till',
  machine: createMachine({ on: { 'related.changed': {} } }),
  watches: [{ kind: Cart, references: () => ['c100'] }],
});

test('hosts keep the actors with timers and a few others, and services keep only their deadlines', async () => {
  const { world, views, host, service, serve, sendAll, displace, list } = await startCarts(100);
  await sendAll(cartNames(10), 'leave');
  await displace();
  const late = await host('h3');
  for (const view of [...views(), late.kernel.view]) {
    expect(heldIn(view)).toBeGreaterThanOrEqual(10);
    expect(heldIn(view)).toBeLessThanOrEqual(12);
  }
  expect(heldIn(service.hosts[0]!.view)).toBeLessThanOrEqual(2);
  service.crash();
  const [next] = (await serve('s2')).hosts;
  expect([next!.view.idle.waiting.size, next!.activationCount]).toEqual([10, 0]);
  await world.clock.advance(REMINDER_MS);
  expect(namesOf(await list({ fieldSelector: 'state=reminded' }))).toEqual(cartNames(10));
  for (const view of views()) expect(heldIn(view)).toBeLessThanOrEqual(2);
});

test('a replica fires the timers of omitted actors when it takes over, without reading the kind', async () => {
  const { world, api, run, service, serve, sendAll, displace, list } = await startCarts();
  const [{ view }] = (await serve('s2')).hosts as any;
  await sendAll(cartNames(30), 'leave');
  await sendAll(['c128'], 'pay');
  await run(api.delete('carts', 'c129'));
  await displace();
  expect([heldIn(view) <= 2, view.idle.waiting.size]).toEqual([true, 28]);
  const subjects: string[] = [];
  world.network.faults = { onMessage: (_from, _to, subject) => (subjects.push(subject) && 'deliver') as any };
  service.crash();
  await world.clock.advance(REMINDER_MS);
  expect(subjects.filter((subject) => subject.endsWith('.scan'))).toEqual([]);
  expect(namesOf(await list({ fieldSelector: 'state=reminded' }))).toEqual(cartNames(28));
  expect(view.idle.waiting.size).toBe(0);
});

test('a change is quiet only while the actor stays idle and nothing keeps its kind, and readers still see it', async () => {
  const { api, run, views, service, send } = await startCarts(3);
  const seen = [views()[0]!, service.hosts[0]!.view].map((view) => {
    const changes: string[] = [];
    view.onChange(
      ({ isQuiet, now }) => changes.push(`${isQuiet ? 'q' : ''}${now?.record.actor.context.items ?? '-'}`),
      [CARTS],
    );
    return changes;
  });
  const work: unknown[] = [];
  views()[0]!.onWork(({ now }) => work.push(now?.record.actor.context.items ?? '-'), [CARTS]);
  await run(send('new', 'add'));
  for (const type of ['add', 'leave', 'add', 'pay', 'add']) await run(send('new', type));
  views()[0]!.idle.keep(CARTS);
  await run(send('new', 'add'));
  await run(api.delete('carts', 'new'));
  expect(seen.map((changes) => changes.join(' '))).toEqual(['1 q2 2 3 3 q4 5 -', '1 q2 2 3 3 q4 q5 -']);
  expect(work.join(' ')).toBe('1 2 3 3 5 -');
});

test('a kind below the limit stays whole', async () => {
  const { views, serve } = await startCarts(10);
  expect([...views(), (await serve('s2')).hosts[0]!.view].map(heldIn)).toEqual([10, 10, 10]);
});

test('the pages of a list are one snapshot during writes, and load nothing into a view', async () => {
  const { api, run, views, send, list } = await startCarts();
  const expected = await list();
  expect(namesOf(expected)).toEqual(cartNames(60));
  const random = seededRandom(3);
  const items: any[] = [];
  let token: string | undefined;
  do {
    const page = await run(api.list('carts', { limit: 7, continue: token }));
    expect(page.items.length).toBeLessThanOrEqual(7);
    items.push(...page.items);
    token = page.metadata.continue;
    const name = () => cartNames(70)[random.below(70)]!;
    await run(Promise.allSettled([send(name(), 'add'), send(name(), 'pay'), api.delete('carts', name())]));
  } while (token);
  const byName = (left: any, right: any) => left.metadata.name.localeCompare(right.metadata.name);
  expect(items.sort(byName)).toEqual(expected.sort(byName));
  for (const view of views()) expect(heldIn(view)).toBeLessThanOrEqual(2);
});

test('a list ends with 410 if the store has lost a value of its snapshot', async () => {
  const { api, run, send, displace } = await startCarts();
  await displace();
  const { metadata } = await run(api.list('carts', { limit: 1 }));
  for (let sent = 0; sent < 70; sent += 1) await run(send('c130', 'add'));
  const next = api.list('carts', { limit: 100, continue: metadata.continue });
  await expect(run(next)).rejects.toMatchObject({ code: 'GONE' });
});

test('selectors and resourceVersion=0 find omitted actors', async () => {
  const { api, run, list, displace } = await startCarts();
  await run(api.patch('carts', 'c101', { metadata: { labels: { tier: 'gold' } } }));
  await displace();
  expect(namesOf(await list({ labelSelector: 'tier=gold' }))).toEqual(['c101']);
  expect(namesOf(await list({ fieldSelector: 'metadata.name=c102' }))).toEqual(['c102']);
  expect(await list({ resourceVersion: '0' })).toHaveLength(60);
  expect(await list({ namespace: 'kube-system' })).toEqual([]);
  const found = await run(api.get('carts', 'c103', { resourceVersion: '0' } as object));
  expect(found.metadata.name).toBe('c103');
});

describe('a watch [long]', () => {
  async function watched(options: (revision: string) => object) {
    const fixture = await startCarts();
    const { api, run, world, send, displace } = fixture;
    await displace();
    const { resourceVersion } = (await run(api.list('carts'))).metadata;
    await run(send('c100', 'pay'));
    await run(send('c101', 'add'));
    await run(api.delete('carts', 'c102'));
    await run(send('new', 'add'));
    const events: string[] = [];
    const stop = new AbortController();
    void (async () => {
      for await (const { type, object } of api.watch('carts', {
        ...options(resourceVersion!),
        signal: stop.signal,
      }))
        if (object.metadata.name) events.push(`${type} ${object.metadata.name}`);
    })();
    await world.clock.advance(1_000);
    return { ...fixture, events, stop };
  }

  test('resumes without a gap, and holds the kind on one host until a minute after it ends', async () => {
    const options = (resourceVersion: string) => ({ resourceVersion, fieldSelector: 'state=open' });
    const { world, run, send, views, events, stop } = await watched(options);
    await run(send('c110', 'pay'));
    expect(events).toEqual(['DELETED c100', 'MODIFIED c101', 'DELETED c102', 'ADDED new', 'DELETED c110']);
    expect(views().filter((view) => heldIn(view) === 60)).toHaveLength(1);
    stop.abort();
    await world.clock.advance(70_000);
    for (const view of views()) expect(heldIn(view)).toBeLessThanOrEqual(2);
  });

  test('of one name holds only that actor', async () => {
    const { api, run, send, displace, views, events } = await watched(() => ({
      namespace: 'default',
      fieldSelector: 'metadata.name=c110',
    }));
    for (const write of [() => send('c110', 'add'), () => api.delete('carts', 'c110')]) {
      await displace();
      await run<unknown>(write());
    }
    expect(events).toEqual(['ADDED c110', 'MODIFIED c110', 'DELETED c110']);
    for (const view of views()) expect(heldIn(view)).toBeLessThanOrEqual(3);
  });
});

test('an omitted owner keeps its dependents without polling, and takes them along when it is deleted', async () => {
  const { world, api, run, hosts, displace } = await startCarts();
  const [one, two] = (await run(Promise.all(['c100', 'c101'].map((name) => api.get('carts', name))))).map(
    referenceTo,
  );
  await displace();
  await run(api.create(configMap('only', one!)));
  await run(api.create(configMap('shared', { ...one, blockOwnerDeletion: true }, two!)));
  await run(api.create(configMap('stray', { ...two, uid: 'of-an-earlier-cart' })));
  const maps = async () =>
    namesOf((await run(api.list('configmaps'))).items).filter((name) => !name.startsWith('kube-'));
  await world.clock.advance(3_000);
  let reads = 0;
  for (const { bucket } of hosts.map(({ kernel }) => kernel)) {
    const get = bucket.get.bind(bucket);
    bucket.get = (key, options) => {
      if (key.startsWith(CARTS)) reads += 1;
      return get(key, options);
    };
  }
  await world.clock.advance(10_000);
  expect([reads, await maps()]).toEqual([0, ['only', 'shared']]);
  await run(api.delete('carts', 'c100', { propagationPolicy: 'Foreground' }));
  await world.clock.advance(3_000);
  expect(await maps()).toEqual(['shared']);
  await run(api.delete('carts', 'c101'));
  await world.clock.advance(3_000);
  expect(await maps()).toEqual([]);
});

test.each(['namespace', 'definition'])('deleting the %s deletes omitted actors [long]', async (what) => {
  const { world, api, run, hosts, displace } = await startCarts();
  await run(api.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } }));
  const create = (name: string) =>
    api.create({ apiVersion: 'spec.dev/v1', kind: 'Cart', metadata: { name, namespace: 'shop' } });
  await run(Promise.all(cartNames(20).map(create)));
  await displace();
  const [kind, name] = what === 'namespace' ? ['namespaces', 'shop'] : ['crd', 'carts.spec.dev'];
  await run(api.delete(kind!, name!));
  await world.clock.advance(15_000);
  await expect(run(api.get(kind!, name!))).rejects.toMatchObject({ code: 'NOT_FOUND' });
  const read = (one: string) => hosts[0]!.kernel.bucket.get(`${CARTS}.shop.${one}`);
  const entries = await run(Promise.all(cartNames(20).map(read)));
  expect(entries.filter((entry) => entry?.operation !== 'delete')).toEqual([]);
});

test('a quota counts omitted actors', async () => {
  const { api, run, send } = await startCarts();
  const spec = { hard: { 'count/carts.spec.dev': '61' } };
  await run(api.create({ apiVersion: 'v1', kind: 'ResourceQuota', metadata: { name: 'few' }, spec }));
  await run(send('last', 'add'));
  await expect(run(send('extra', 'add'))).rejects.toThrow('exceeded quota');
  await run(api.delete('carts', 'c100'));
  await run(send('extra', 'add'));
  expect((await run(api.get('resourcequotas', 'few'))).status).toMatchObject({ used: spec.hard });
});

test('a release is checked on omitted actors, and starts the timers that it adds to them', async () => {
  const { world, run, service, serve, sendAll, displace, list } = await startCarts();
  await sendAll(cartNames(3), 'pay');
  await displace();
  await run(service.stop());
  const machine = createMachine({ id: 'cart', context: { items: 0 }, initial: 'open', states: { open: {} } });
  const withoutPaid = defineKind({ group: 'spec.dev', kind: 'Cart', machine });
  await expect(serve('s2', [withoutPaid])).rejects.toThrow(/"paid".*3 actors/s);
  const [next] = (await serve('s3', [cartKind({ paid: { after: { 5000: 'reminded' } } })])).hosts;
  await world.clock.advance(7_000);
  expect(namesOf(await list({ fieldSelector: 'state=reminded' }))).toEqual(cartNames(3));
  expect(next!.activationCount).toBe(3);
});

test('a service that watches a large kind gets all of it', async () => {
  const { api, run, serve, views } = await startCarts();
  const [till] = (await serve('till', [Till])).hosts;
  await run(api.delete('carts', 'c159'));
  expect(heldIn(till!.view)).toBe(59);
  for (const view of views()) expect(heldIn(view)).toBeLessThanOrEqual(2);
});

test('a large kind that was deleted can be installed again, and be watched [long]', async () => {
  const { world, api, run, serve, service, send, list } = await startCarts();
  await run(service.stop());
  await run(api.delete('crd', 'carts.spec.dev'));
  await world.clock.advance(5_000);
  await serve('s2', [Cart, Till]);
  await run(send('again', 'add'));
  expect(namesOf(await list())).toEqual(['again']);
});

test("the compactor's index of 30,000 actors is bounded, and misses no replaced value", () => {
  const values = new CurrentValues();
  const write = (index: number, revision: number) =>
    values.replace(`${CARTS}.default.c${index}`, { revision, sizeBytes: 500 }, false);
  const indexes = Array.from({ length: 30_000 }, (_, index) => index);
  expect(indexes.filter((index) => write(index, index + 1)).length).toBeLessThan(20);
  expect(values.size).toBeLessThan(MAX_EXACT);
  const isCovered = (index: number) => {
    const { revision = 0, sizeBytes } = write(index, 200_000 + index) ?? {};
    return revision > index && revision < 200_000 + index && sizeBytes === 500;
  };
  expect(indexes.filter((index) => index % 7 === 0 && !isCovered(index))).toEqual([]);
});

test("the compactor's index keeps few values of a scan, and is exact again for actors that keep changing", () => {
  const values = new CurrentValues();
  let revision = 0;
  const write = (name: string) =>
    values.replace(`${CARTS}.default.${name}`, { revision: ++revision, sizeBytes: 500 }, false);
  for (let index = 0; index < 30_000; index += 1) write(`c${index}`);
  expect(values.size).toBeLessThan(512);
  const round = () => cartNames(3_000).map((name) => revision + 1 - (write(`hot-${name}`)?.revision ?? 0));
  for (let warmUp = 0; warmUp < 2; warmUp += 1) round();
  expect(new Set(round())).toEqual(new Set([3_000]));
});

test('a host that starts keeps none of the idle records of a large kind that it reads last', async () => {
  const { host, list } = await startCarts(100);
  const { view } = (await host('h3')).kernel;
  expect(
    cartNames(100)
      .slice(-50)
      .filter((name) => view.get(`${CARTS}.default.${name}`)),
  ).toEqual([]);
  expect(await list()).toHaveLength(100);
});
