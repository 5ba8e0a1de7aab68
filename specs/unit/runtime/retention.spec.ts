// Which entries the compactor removes and keeps.
import { DELETE } from '../../../actors/runtime/message.ts';
import { CompactedLog } from '../../../actors/runtime/store/compacted-log.ts';
import { advanceMark, readMark } from '../../../actors/runtime/store/compaction-mark.ts';
import { Compactor } from '../../../actors/runtime/store/compactor.ts';
import type { Retention } from '../../../actors/runtime/store/retention.ts';
import { type HostOptions, RuntimeWorld, reply } from '../../support/runtime-world.ts';

const MINUTE = 60_000;

async function start(retention?: Retention, options?: HostOptions) {
  const world = new RuntimeWorld();
  const host = await world.host('h1', options);
  new Compactor(host, retention);
  const { bucket } = host;
  const retained = async (key: string) => (await bucket.history(key)).map(({ operation }) => operation);
  return { world, clock: world.clock, bucket, retained };
}

test('removes old values after an hour and tombstones later, and never removes current objects', async () => {
  const { clock, world, bucket, retained } = await start();
  const both = async () => [await retained('counters.default.a'), await retained('counters.default.b')];
  for (const name of ['a', 'b']) await world.send('add', {}, name);
  await clock.advance(10 * MINUTE);
  await world.send('add', {}, 'a');
  const current = await world.stored('a');
  await world.send(DELETE, {}, 'b');
  const deletedAt = await bucket.lastRevision();
  await clock.advance(59 * MINUTE);
  expect(await both()).toEqual([
    ['put', 'put'],
    ['put', 'delete'],
  ]);
  await clock.advance(3 * MINUTE);
  expect(await both()).toEqual([['put'], ['delete']]);
  await clock.advance(3 * MINUTE);
  expect(await both()).toEqual([['put'], []]);
  expect(await readMark(bucket)).toEqual({ compactedRevision: deletedAt, tombstoneRevision: deletedAt });
  const { entries, keys } = await bucket.usage();
  expect(entries).toBe(keys);
  expect(await world.stored('a')).toEqual(current);
});

test('the byte limit removes the oldest history first', async () => {
  const { clock, world, bucket } = await start({ maxBytes: 2 ** 20 });
  for (let index = 0; index < 30; index += 1) {
    await world.send({ type: 'add', data: 'x'.repeat(100_000) }, {}, `c${index}`);
    await world.send(DELETE, {}, `c${index}`);
  }
  await clock.advance(2_000);
  expect((await bucket.usage()).sizeBytes).toBeLessThan(2 ** 20);
  expect(await bucket.history('counters.default.c29')).toHaveLength(2);
});

test('a name can be used again at once after its tombstone is removed', async () => {
  const limits = { tombstoneGraceMs: 1_000 };
  const { clock, world, retained } = await start({ maxAgeMs: 30_000 }, { limits });
  await world.send('add', {}, 'a');
  await world.send(DELETE, {}, 'a');
  await clock.advance(40_000);
  expect(await retained('counters.default.a')).toEqual([]);
  const before = clock.now();
  expect(await world.send('add', {}, 'a')).toEqual(reply(1));
  expect(clock.now() - before).toBeLessThan(25);
});

test.each([
  [{ compactedRevision: 2 }, 'current'],
  [{ tombstoneRevision: 2 }, 'GONE'],
])('a load that races with compaction to %j ends with %s', async (mark, expected) => {
  const bucket = await new RuntimeWorld().of('a').store.bucket('b');
  await bucket.put('a', new Uint8Array(1));
  const watch = new CompactedLog(bucket).watch();
  await watch.next();
  await bucket.delete('a', 1);
  await advanceMark(bucket, mark);
  const finish = async () => {
    for await (const { type } of watch) if (type === 'current') return type;
    return 'ended';
  };
  expect(await finish().catch((error) => error.code)).toBe(expected);
});

test('removes the old values of the secret kind within seconds', async () => {
  const { clock, world, retained } = await start(undefined, { secretPlural: 'counters' });
  for (const _ of [1, 2]) await world.send('add');
  expect(await retained('counters.default.c')).toEqual(['put', 'put']);
  await clock.advance(4_000);
  expect(await retained('counters.default.c')).toEqual(['put']);
});

test('a slow store is not reported as short of space', async () => {
  const { world, clock, bucket } = await start(undefined, { isStoreExternal: true });
  const prototype = Object.getPrototypeOf(await world.of('other').store.bucket(bucket.name));
  const { update } = prototype;
  jest.spyOn(prototype, 'update').mockImplementation(async function (this: unknown, ...args) {
    if (args[0] === 'reserves._.deletions') await clock.sleep(2_000);
    return update.apply(this, args);
  });
  await clock.advance(MINUTE);
  expect(await bucket.get('reserves._.deletions')).toBeDefined();
  expect(world.lines.filter(({ message }) => message === 'history compaction failed')).toEqual([]);
});
