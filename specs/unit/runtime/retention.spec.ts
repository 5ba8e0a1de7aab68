// Which entries the compactor removes and keeps.
import { DELETE } from '../../../actors/runtime/message.ts';
import { advanceMark, readMark } from '../../../actors/runtime/store/compaction/compaction-mark.ts';
import { Compactor } from '../../../actors/runtime/store/compaction/compactor.ts';
import type { Retention } from '../../../actors/runtime/store/compaction/retention.ts';
import { CompactedLog } from '../../../actors/runtime/store/view/compacted-log.ts';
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

describe('a compactor that takes over', () => {
  const value = (bytes: number) =>
    Buffer.from(
      JSON.stringify({ object: { metadata: {} }, actor: { settled: true, text: 'x'.repeat(bytes) } }),
    );

  /** The first compactor stops after 200 keys were written twice, and one of them deleted. */
  async function handedOver(retention: Retention, options?: HostOptions) {
    const world = new RuntimeWorld();
    const { clock } = world;
    const host = await world.host('h1', options);
    const { bucket } = host;
    let compactor = new Compactor(host, retention);
    const writeAll = async () => {
      for (let at = 0; at < 200; at += 1) await bucket.put(`notes_spec.default.n${at}`, value(3_000));
    };
    for (const _ of [1, 2]) await writeAll();
    await bucket.delete('notes_spec.default.n0', (await bucket.get('notes_spec.default.n0'))!.revision);
    await clock.advance(5_000);
    const restart = async () => {
      let reads = 0;
      compactor.stop();
      world.network.faults.onWatch = (_client, name) => {
        if (name === bucket.name) reads += 1;
        return 'ok';
      };
      compactor = new Compactor(host, undefined);
      await clock.advance(5_000);
      world.network.faults = {};
      return reads;
    };
    const oldEntries = () => bucket.usage().then(({ entries, keys }) => entries - keys);
    return { world, clock, bucket, writeAll, restart, oldEntries };
  }

  test('reads no history until it is due, and then removes its values and tombstones', async () => {
    const { clock, bucket, restart, oldEntries } = await handedOver({ maxAgeMs: MINUTE });
    expect(await restart()).toBeLessThan(5);
    await bucket.put('notes_spec.default.n1', value(1));
    await clock.advance(40_000);
    // One is of the cluster record.
    expect(await oldEntries()).toBe(203);
    await clock.advance(40_000);
    expect(await oldEntries()).toBe(0);
    expect(await bucket.history('notes_spec.default.n0')).toHaveLength(1);
    await restart();
    await clock.advance(4 * MINUTE);
    expect(await bucket.history('notes_spec.default.n0')).toEqual([]);
    expect(await restart()).toBeLessThan(10);
  });

  test('counts the earlier history against the byte limit, and removes it first', async () => {
    const { clock, bucket, writeAll, restart, oldEntries } = await handedOver({ maxBytes: 2 ** 20 });
    await restart();
    await writeAll();
    await clock.advance(10_000);
    expect((await oldEntries()) * 3_000).toBeLessThan(2 ** 20);
    expect(await bucket.history('notes_spec.default.n1')).toHaveLength(2);
    expect(await bucket.history('notes_spec.default.n199')).toHaveLength(3);
  });

  test('finds old values whose removal was lost', async () => {
    const { clock, bucket, restart, oldEntries } = await handedOver({ maxAgeMs: MINUTE });
    const lost = jest.spyOn(bucket, 'trim').mockResolvedValue();
    await clock.advance(80_000);
    lost.mockRestore();
    expect(await oldEntries()).toBeGreaterThan(200);
    await restart();
    await clock.advance(5_000);
    expect(await oldEntries()).toBe(0);
  });

  test('erases an old secret value from before the checkpoint', async () => {
    const options = { secretPlural: 'counters', limits: { secretHistoryMs: 7_000 } };
    const { world, clock, bucket, writeAll, restart } = await handedOver({ maxAgeMs: 60 * MINUTE }, options);
    for (const _ of [1, 2]) await world.send('add');
    await writeAll();
    await clock.advance(5_000);
    expect(await bucket.history('counters.default.c')).toHaveLength(2);
    await restart();
    expect(await bucket.history('counters.default.c')).toHaveLength(1);
  });
});
