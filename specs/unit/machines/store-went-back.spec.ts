// The object bucket goes back under a host, a service, an agent and a client on the memory network.

import { decodeRecord, objectBucket, readMark } from '../../../actors/runtime/index.ts';
import { View } from '../../../actors/runtime/store/view/view.ts';
import { startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { encode, respondError } from '../../../messaging/envelope.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { add, Journal, STREAMS } from '../../support/journal.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { BASE_KINDS } from '../../support/kind-sets.ts';

const limits = { shards: 4, tombstoneGraceMs: 5_000 };
const objectsOf = (world: KernelWorld) => world.network.buckets.get('troupe_spec')!;
const reasonsIn = (world: KernelWorld) =>
  world.lines
    .filter(({ message }) => message.startsWith('the store went back:'))
    .map(({ fields }) => fields!.reason);

async function fixture() {
  const world = new KernelWorld().withKinds(BASE_KINDS);
  const { clock } = world;
  const { bus, store } = world.of('publisher');
  await jetStreamOf(store).createStream('ITEMS', STREAMS.ITEMS);
  let count = 0;
  const startHost = () => world.host(`h${++count}`, { limits, historyRetention: { maxAgeMs: 30_000 } });
  const startService = (name = `s${++count}`) =>
    clock.until(startKindHosts({ world: world.of(name), cluster: 'spec', name, definitions: [Journal] }));
  const publish = async (id: string, ...items: number[]) => {
    for (const item of items) bus.publish(`items.${id}`, encode(add(item)));
    await clock.advance(4_000);
  };
  const itemsOf = (id: string) => {
    const entry = objectsOf(world).newest(`${Journal.kind.plural}.default.${id}`, 0);
    return entry?.operation === 'put' ? decodeRecord(entry.value, entry.key).actor.context.items : undefined;
  };
  const remove = (id: string) => clock.until(world.client().actor(Journal, id).delete());
  const host = await startHost();
  const forgetService = objectsOf(world).mark();
  const service = await startService();
  return { world, clock, host, service, startHost, startService, publish, itemsOf, remove, forgetService };
}

test.each(['with a restart of NATS', 'in silence'])(
  'a store that goes back %s is read again by a running host and service',
  async (how) => {
    const { world, clock, host, publish, itemsOf, remove } = await fixture();
    await publish('a', 1);
    await publish('deleted', 1);
    await remove('deleted');
    const goBack = objectsOf(world).mark();
    await publish('a', 2, 3);
    await publish('b', 1);
    const before = host.kernel.view.revision;
    goBack();
    if (how !== 'in silence') world.network.restart();
    await publish('a', 4);
    await clock.advance(5_000);
    expect(['a', 'b', 'deleted'].map(itemsOf)).toEqual([[1, 2, 3, 4], [1], undefined]);
    expect(
      Math.min(...Array.from(host.kernel.view.everything(), ({ revision }) => revision)),
    ).toBeGreaterThan(before);
    expect(reasonsIn(world)).toEqual([
      expect.stringContaining('went back from revision'),
      reasonsIn(world)[0],
    ]);
  },
);

test.each([
  ['the leases', 'the leases'],
  ['a running service', 'a service'],
  ['only the consumer', undefined],
])('after the host has stopped, %s can show that the store went back', async (_, witness) => {
  const { world, clock, host, service, startHost, startService, publish, itemsOf } = await fixture();
  await publish('a', 1);
  const goBack = objectsOf(world).mark();
  await publish('a', 2, 3, 4, 5);
  if (witness !== 'a service') await clock.until(service.stop());
  await clock.until(host.stop());
  goBack();
  if (witness !== 'the leases') world.network.restart();
  await startHost();
  if (witness !== 'a service') await startService();
  await clock.advance(10_000);
  expect(itemsOf('a')).toEqual([1, 2, 3, 4, 5]);
  expect(reasonsIn(world)[0]).toEqual(witness && expect.stringContaining(witness));
  const replays = world.lines.filter(({ message }) =>
    message.includes('reading acknowledged messages again'),
  );
  expect(replays.map(({ fields }) => fields)).toEqual([{ kind: 'Journal', stream: 'ITEMS', from: 2, to: 5 }]);
});

test('a reader without a position waits for a view of its kind that still shows the lost messages', async () => {
  const { world, clock, publish, itemsOf } = await fixture();
  const objects = objectsOf(world);
  await clock.advance(4_000);
  const goBack = objects.mark();
  await publish('a', 1, 2);
  const late = world.of('late');
  const bucket = await clock.until(objectBucket({ world: late, cluster: 'spec' }));
  const view = new View({ ...late, bucket, backlog: 1 });
  await clock.until(view.start());
  const { ofKind } = View.prototype;
  const spy = jest.spyOn(View.prototype, 'ofKind').mockImplementation(function (this: View, plural) {
    return plural === Journal.kind.plural ? view : ofKind.call(this, plural);
  });
  goBack();
  const { key } = objects.snapshot('streampositions.>', 0)[0]!;
  objects.trim(key, objects.append(key, new Uint8Array(), 'delete', clock.now()), 0);
  world.network.faults = { connected: (name) => name !== 'late' };
  world.network.restart();
  await clock.advance(8_000);
  expect(view.count(Journal.kind.plural)).toBe(1);
  world.network.faults = {};
  world.network.refresh();
  await clock.advance(15_000);
  await publish('a', 3);
  view.stop();
  spy.mockRestore();
  expect(itemsOf('a')).toEqual([1, 2, 3]);
});

test('a store without a position, as earlier releases wrote it, continues after the newest applied message', async () => {
  const { world, clock, publish, itemsOf, remove } = await fixture();
  await publish('deleted', 1);
  await publish('a', 1);
  await remove('deleted');
  const objects = objectsOf(world);
  const goBack = objects.mark();
  await publish('a', 2, 3, 4, 5);
  goBack();
  for (const key of [
    objects.snapshot('streampositions.>', 0)[0]!.key,
    `${Journal.kind.plural}.default.deleted`,
  ])
    objects.trim(key, objects.append(key, new Uint8Array(), 'delete', clock.now()), 0);
  world.network.restart();
  await clock.advance(8_000);
  expect(['a', 'deleted'].map(itemsOf)).toEqual([[1, 2, 3, 4, 5], undefined]);
});

test('a service defines its kind again in a store that lacks it', async () => {
  const { world, clock, publish, forgetService } = await fixture();
  await publish('a', 1, 2);
  forgetService();
  world.network.restart();
  await clock.advance(15_000);
  expect((await clock.until(world.client().actor(Journal, 'a').get())).status.context.items).toEqual([1, 2]);
});

test('a service drops a lost actor, although the next host has passed its revision', async () => {
  const { world, clock, host, service, startHost } = await fixture();
  await clock.advance(1_000);
  const objects = objectsOf(world);
  const goBack = objects.mark();
  await clock.until(world.client().actor(Journal, 'lost').send(add(1)));
  await clock.advance(100);
  await clock.until(host.stop());
  goBack();
  const { key, value } = objects.newest('namespaces._.default', 0)!;
  objects.append(key, value, 'put', clock.now());
  await startHost();
  await clock.advance(10_000);
  expect(service.hosts[0]!.view.count(Journal.kind.plural)).toBe(0);
  expect(reasonsIn(world)[0]).toContain('a service');
});

test('a loss is found after other writers have passed the lost revision, and a compacted write is none', async () => {
  const { world, clock, host, service } = await fixture();
  await clock.until(service.stop().then(() => host.stop()));
  const bucket = await objectBucket({ world: world.of('p'), cluster: 'spec' });
  const write = async (key: string) => {
    for (let count = 0; count < 70; count += 1) await clock.until(bucket.raw.put(key, encode(count)));
    bucket.doubt();
    await clock.until(bucket.lastRevision());
  };
  await clock.until(bucket.put('x.y.a', encode(0)));
  await write('x.y.a');
  expect(bucket.epoch.revision).toBe(0);
  const goBack = objectsOf(world).mark();
  const lost = await clock.until(bucket.put('x.y.a', encode(0)));
  goBack();
  await write('x.y.b');
  expect(bucket.epoch.reason).toBe(`it has lost revision ${lost}`);
  await expect(bucket.update('x.y.a', encode(1), lost - 1)).rejects.toMatchObject({ code: 'STALE_REVISION' });
});

test.each(['missing', 'outdated'])(
  '[long] a position that a release has left %s does not bring back a compacted actor',
  async (state) => {
    const { world, clock, service, startService, publish, itemsOf, remove } = await fixture();
    await clock.advance(1_000);
    const [first] = objectsOf(world).snapshot('streampositions.>', 0);
    await publish('a', 1);
    await clock.advance(1_000);
    objectsOf(world).append(first!.key, first!.value, state === 'missing' ? 'delete' : 'put', clock.now());
    await remove('a');
    await clock.until(service.stop());
    await clock.advance(120_000);
    await startService();
    await publish('b', 1);
    expect(['a', 'b'].map(itemsOf)).toEqual([undefined, [1]]);
  },
);

test('[long] a node that has seen a lost fence gets a higher one', async () => {
  const world = new KernelWorld();
  const { kernel } = await world.host('h1');
  const seen = kernel.view.revision + 5_000;
  const fences: number[] = [];
  await world.agent('n1', false);
  world.network.faults = {
    onMessage: (_, to, subject) => (to === 'n1' && subject.endsWith('.run') ? 'drop' : 'deliver'),
  };
  world.network.bus('fences').subscribe('troupe.spec.node.n1.run', (message) => {
    fences.push(JSON.parse(Buffer.from(message.data).toString()).fence);
    if (fences.at(-1)! < seen) respondError(message, new TroupeError('STALE_FENCE', 'stale'));
  });
  await world.clock.until(world.client().apply(podNamed('web', { nodeName: 'n1' })));
  await world.clock.advance(3_000);
  expect(fences[0]).toBeLessThan(seen);
  expect(fences.at(-1)).toBeGreaterThan(seen);
  expect(reasonsIn(world)).toEqual(['node "n1" has seen a revision that it lacks']);
});

test('the log can be read from its start after a crash has brought back entries before the epoch', async () => {
  const { world, clock, host, service } = await fixture();
  await clock.until(service.stop().then(() => host.stop()));
  const bucket = await objectBucket({ world: world.of('p'), cluster: 'spec' });
  const usage = await clock.until(bucket.usage());
  jest.spyOn(bucket.raw, 'usage').mockResolvedValueOnce({ ...usage, firstRevision: 4 });
  bucket.doubt('it has lost a write');
  const { firstRevision } = await clock.until(bucket.usage());
  const watch = bucket.watch({ fromRevision: firstRevision });
  expect((await clock.until(watch.next())).value).toMatchObject({ type: 'entry' });
  await watch.return(undefined);
});

test('[long] a host stores the compaction mark as sequence numbers in each epoch', async () => {
  const { world, clock, host, publish, remove } = await fixture();
  const bucket = host.kernel.objects!;
  for (const id of ['a', 'b']) {
    bucket.doubt('it has lost a write');
    await publish(id, 1);
    await remove(id);
    await clock.advance(45_000);
    const { compactedRevision } = await clock.until(readMark(bucket));
    expect(compactedRevision).toBeGreaterThan(bucket.epoch.revision);
    expect(compactedRevision).toBeLessThan(host.kernel.view.revision);
    const [mark] = host.kernel.view.all('compactions');
    expect(mark!.record.object.status!.compactedRevision).toBe(compactedRevision - bucket.epoch.offset);
  }
  expect(new Set(reasonsIn(world))).toEqual(new Set(['it has lost a write']));
});
