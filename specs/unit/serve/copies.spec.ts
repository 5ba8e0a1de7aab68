// A copy of the cleaner is no change for any reader.

import { scan } from '../../../actors/resources/history/window.ts';
import { objectBucket } from '../../../actors/runtime/index.ts';
import { changesAfter } from '../../../actors/user-kinds/hosting/feed-handler.ts';
import { entryOfPart } from '../../../actors/user-kinds/hosting/protocol.ts';
import { Projections } from '../../../library/projection/projections.ts';
import { EXPORT_LIMITS, storedActors } from '../../../library/projection/stored-actors.ts';
import { copyAll } from '../../support/copies.ts';
import { meteredService } from '../../support/growth/service.ts';
import { CARTS, Cart, cartNames, startCarts } from '../../support/idle-actors.ts';
import { injectLimits } from '../../support/limits.ts';

const ALL = { plural: CARTS, namespace: 'default', name: '' };
const NAMES = cartNames(40);

async function start() {
  const service = meteredService();
  const { client, run } = service;
  await run(service.start([Cart]));
  const world = service.world('tool');
  const raw = await world.store.bucket('troupe_dev');
  const cart = (name: string): any => client.actor(Cart, name);
  await run(Promise.all(NAMES.map((name) => cart(name).send({ type: 'pay' }))));
  return { ...service, world, raw, cart };
}

test('an actor keeps its resourceVersion, its last change and its past, also for the next replica', async () => {
  const { client, raw, run, cart, start: startReplica, stop } = await start();
  const asOf = String(await raw.lastRevision());
  const read = async () => [
    await cart('c100').get(),
    (await client.history('carts', 'c100')).changes
      .slice(-1)
      .map(({ revision, time, cause }) => [revision, time, cause]),
    (await client.raw.list(ALL, { asOf })).list.items,
  ];
  const before = await run(read());
  await run(copyAll(raw));
  expect(await run(read())).toEqual(before);
  await run(stop());
  await run(startReplica([Cart]));
  expect(await run(read())).toEqual(before);
  await run(cart('c101').send({ type: 'add' }));
  expect((await run<any>(cart('c101').get())).status.context.items).toBe(1);
});

test('no watch, follower or projection sees it', async () => {
  const { client, world, raw, run, cart, replicas } = await start();
  const seen: string[] = [];
  const projections = new Projections({
    world,
    cluster: 'dev',
    inTime: (work) => work,
    credential: undefined,
  });
  const project = async (name: string) =>
    (
      await projections.start(
        Cart,
        { name, prune() {} },
        (changes) => void seen.push(...changes.map(() => name)),
      )
    ).caughtUp();
  await run(project('first'));
  void (async () => {
    for await (const { type } of client.watch('carts')) if (type !== 'BOOKMARK') seen.push('watch');
  })().catch(() => {});
  const follower = { next: () => seen.push('follower'), end: () => seen.push('end') };
  replicas[0]!.replica.source.view.followers.follow(`${CARTS}.default.c100`, follower);
  await run(Promise.resolve());
  seen.length = 0;
  await run(Promise.all(NAMES.map(async (name) => raw.copy!((await raw.get(`${CARTS}.default.${name}`))!))));
  expect(seen).toEqual([]);
  await run(cart('c100').send({ type: 'add' }));
  expect(seen.sort()).toEqual(['first', 'follower', 'watch']);

  await run(copyAll(raw, `${CARTS}.>`));
  await run(project('second'));
  expect(seen.filter((one) => one === 'second')).toHaveLength(NAMES.length);
});

test('a list and an export have each actor once, though all move between their pages', async () => {
  const { client, world, raw, run } = await start();
  const listed: string[] = [];
  let token: string | undefined;
  do {
    await run(copyAll(raw, `${CARTS}.>`));
    const { items, metadata } = (await run(client.raw.list(ALL, { limit: 15, continue: token }))).list;
    listed.push(...items.map((item) => item.metadata.name));
    token = metadata.continue;
  } while (token);
  expect(listed.sort()).toEqual(NAMES);
  const exported = async () => {
    const bucket = await objectBucket({ world, cluster: 'dev' });
    const names: string[] = [];
    for await (const { record } of storedActors(bucket, `${CARTS}.>`, new AbortController().signal))
      if (names.push(record.object.metadata.name) === 1) await copyAll(raw, `${CARTS}.>`);
    return names.sort();
  };
  injectLimits(EXPORT_LIMITS, { batch: 4 });
  expect(await run(exported())).toEqual(NAMES);
});

test('a scan of the past continues if the start of the log moves as it begins', async () => {
  const { world, raw, run } = await start();
  const outdated = await raw.usage();
  await run(copyAll(raw));
  const usage = jest.fn(() => raw.usage()).mockResolvedValueOnce(outdated);
  const bucket: any = { usage, watch: (options: any) => raw.watch(options) };
  const keys: string[] = [];
  const source = { world, bucket, cluster: 'dev' };
  for await (const { key } of scan(source, { filter: `${CARTS}.>` })) keys.push(key);
  expect(keys).toHaveLength(NAMES.length);
});

test('an erasure removes an original and its copy', async () => {
  const { raw, run, cart } = await start();
  const key = `${CARTS}.default.c100`;
  await run(raw.copy!((await raw.get(key))!));
  await run(cart('c100').erase());
  expect(await raw.history(key)).toMatchObject([{ operation: 'delete' }]);
});

test("in a cluster, no listener of a host's view hears of it, and a service continues", async () => {
  const { world, run, views, list, sendAll } = await startCarts();
  const raw = await world.of('tool').store.bucket('troupe_spec');
  const before = await list();
  const changed: string[] = [];
  for (const view of views()) view.onChange(({ key }) => key.startsWith('indexes.') || changed.push(key));
  await run(copyAll(raw));
  expect(changed).toEqual([]);
  expect(new Set(await list())).toEqual(new Set(before));
  await sendAll(cartNames(60), 'add');
  expect((await list()).map(({ status }) => status.context.items)).toEqual(Array(60).fill(2));
});

test("a service's feed has each copy with its value, also of a record that the host omits", async () => {
  const { world, run, hosts } = await startCarts(30);
  const raw = await world.of('tool').store.bucket('troupe_spec');
  const head = { plurals: [CARTS], after: await raw.lastRevision() };
  await run(copyAll(raw, `${CARTS}.>`));
  const [, ...parts] = await run(changesAfter(hosts[0]!.kernel, undefined, { head }, AbortSignal.abort()));
  const stored = await Promise.all(cartNames(30).map((name) => raw.get(`${CARTS}.default.${name}`)));
  const textOf = ({ key, revision, origin, value }: any) =>
    [key, revision, origin.revision, Buffer.from(value)].join();
  expect(parts.map((part) => textOf(entryOfPart(part))).sort()).toEqual(stored.map(textOf));
});
