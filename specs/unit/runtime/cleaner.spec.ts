// When the cleaner copies, and what it keeps. serve/copies.spec.ts has what readers see of a copy.
import { DELETE } from '../../../actors/runtime/message.ts';
import { Compactor } from '../../../actors/runtime/store/compaction/compactor.ts';
import { holdReserve, RESERVE_KEY } from '../../../actors/runtime/store/compaction/reserve.ts';
import { CLEANER_LIMITS } from '../../../actors/runtime/store/compaction/store-age.ts';
import { objectBucket } from '../../../actors/runtime/store/object-bucket.ts';
import { encodeTombstone } from '../../../actors/runtime/store/record/record.ts';
import { diskBytesFor, storeFull, tooManyRemoved } from '../../../messaging/buckets.ts';
import { encode } from '../../../messaging/envelope.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { injectLimits } from '../../support/limits.ts';
import { RuntimeWorld } from '../../support/runtime-world.ts';

const OLD = 'counters.default.old';
const RETENTION = { maxAgeMs: 30_000 };

async function start() {
  injectLimits(CLEANER_LIMITS, { removed: 300 });
  const world = new RuntimeWorld();
  const own = world.of('h1');
  const objects = await objectBucket({ world: own, cluster: world.cluster });
  const host = await world.host('h1', { world: own, objects });
  const { clock } = world;
  const { raw } = objects;
  let compactor = new Compactor(host, RETENTION);
  const restart = () => {
    compactor.stop();
    compactor = new Compactor(host, RETENTION);
  };
  await world.send('add', {}, 'old');
  const original = (await host.bucket.get(OLD))!;
  const age = async (writes = 400) => {
    for (let count = 0; count < writes; count += 1) await raw.put('fillers._.busy', original.value);
    await clock.advance(50_000);
  };
  const stored = async (key = OLD) =>
    (await raw.history(key)).map(({ origin }) => (origin ? 'copy' : 'write'));
  return { world, host, bucket: host.bucket, raw, clock, original, age, stored, restart };
}

test('an aged store is cleaned once, and an original stays until its copy is on disk', async () => {
  const { bucket, clock, original, age, stored } = await start();
  await age(200);
  expect(await stored()).toEqual(['write']);
  await age(200);
  await clock.advance(120_000);
  expect(await stored()).toEqual(['write', 'copy']);
  expect(await bucket.history(OLD)).toMatchObject([original]);
  await clock.advance(60_000);
  expect(await stored()).toEqual(['copy']);
  expect((await bucket.usage()).removed).toBeLessThan(30);
  expect([await bucket.get(OLD), await bucket.getRevision(OLD, original.revision)]).toMatchObject([
    original,
    original,
  ]);
  const last = await bucket.lastRevision();
  await clock.advance(200_000);
  expect(await bucket.lastRevision()).toBe(last);
});

test('a store is not cleaned below ten removed entries for each kept one', async () => {
  const { raw, original, age, stored } = await start();
  for (let count = 0; count < 50; count += 1) await raw.put(`fillers._.k${count}`, original.value);
  await age();
  expect(await stored()).toEqual(['write']);
  await age();
  expect(await stored()).toEqual(['write', 'copy']);
});

test('a store that is too large to report a loss is cleaned until it can', async () => {
  const { host, bucket, raw, clock, original, age, stored, restart } = await start();
  for (let count = 0; count < 50; count += 1) await raw.put(`fillers._.k${count}`, original.value);
  await age();
  bucket.lostBytes = async () => {
    if ((await raw.usage()).removed! > 200) throw tooManyRemoved({ maxRemoved: 200, leader: 'a' });
    return 70;
  };
  restart();
  await clock.advance(200_000);
  expect([await stored(), host.losses.bytes]).toEqual([['copy'], 70]);
});

test.each([
  [1, ['write', 'copy']],
  [3, ['write']],
])('a loss stops it only if another replica may be intact: %i replicas', async (replicas, entries) => {
  const { host, bucket, raw, age, stored, restart } = await start();
  bucket.lostBytes = async () => 70;
  bucket.usage = async () => ({ ...(await raw.usage()), replicas });
  restart();
  await age();
  expect([await stored(), host.losses.bytes]).toEqual([entries, 70]);
});

test('a record that is too large for a copy is named, and those after it are copied', async () => {
  const { host, bucket, raw, original, age, stored } = await start();
  const log = jest.spyOn(host.world.trace, 'log');
  const { copy } = bucket;
  bucket.copy = (entry) =>
    entry.key === OLD ? Promise.reject(new TroupeError('TOO_LARGE', OLD)) : copy!(entry);
  for (let count = 0; count < 210; count += 1) await raw.put(`fillers._.k${count}`, original.value);
  injectLimits(CLEANER_LIMITS, { perKept: 1 });
  await age(700);
  expect([await stored(), await stored('fillers._.k209')]).toEqual([['write'], ['write', 'copy']]);
  expect(log).toHaveBeenCalledWith(
    'warn',
    expect.stringContaining('too large'),
    expect.objectContaining({ key: OLD }),
  );
});

test('a nearly full store keeps its reserve where it is', async () => {
  const { bucket, raw, clock } = await start();
  const usage = raw.usage.bind(raw);
  let quota = 2 ** 20;
  raw.usage = () => usage().then((found) => ({ ...found, freeBytes: quota - found.sizeBytes }));
  const heldAt = (await holdReserve(bucket, 0, 2 ** 20))!;
  await raw.put(
    'fillers._.large',
    encode({ object: { metadata: { name: 'x'.repeat(2 ** 20) } }, actor: {} }),
  );
  quota = (await usage()).sizeBytes + 1_000;
  const revisions = async () => (await raw.history(RESERVE_KEY)).map(({ revision }) => revision);
  const before = await revisions();
  await clock.until(bucket.renewReserve(heldAt));
  expect(await revisions()).toEqual(before);
});

const MIB = 2 ** 20;

/** A store with 30 idle records of 100 KB. */
async function startLarge() {
  const started = await start();
  injectLimits(CLEANER_LIMITS, { perKept: 1 });
  const keys = Array.from({ length: 30 }, (_, at) => `fillers._.k${at}`);
  const value = encode({ object: { metadata: { name: 'x'.repeat(100_000) } }, actor: {} });
  for (const key of keys) await started.raw.put(key, value);
  const count = async (entries: string) =>
    (await Promise.all(keys.map((key) => started.stored(key)))).filter((one) => one.join() === entries)
      .length;
  return { ...started, count, log: jest.spyOn(started.host.world.trace, 'log') };
}

test.each<[string, number, { spareDisk?: number; freeBytes?: number; replicas?: number }]>([
  ['unknown free space', 10, {}],
  ['a large quota on an unknown disk', 10, { freeBytes: 4_096 * MIB }],
  ['a nearly full quota', 5, { freeBytes: 4 * MIB }],
  ['a large disk', 30, { spareDisk: 4_096 * MIB }],
  ['a large disk and two unknown ones', 10, { spareDisk: 4_096 * MIB, replicas: 3 }],
  ['a disk on which streams are soon paused', 10, { spareDisk: 550 * MIB }],
  ['a nearly full disk', 2, { spareDisk: 2 * MIB }],
  ['a disk without room for one record', 0, { spareDisk: MIB / 2 }],
])(
  '[long] with %s, %i originals of 100 KB wait at a time',
  async (_, waiting, { spareDisk = Infinity, ...usage }) => {
    const { host, bucket, raw, clock, age, count, log } = await startLarge();
    bucket.freeDiskBytes = () => spareDisk + diskBytesFor(host.world.bus.maxPayloadBytes);
    bucket.usage = async () => ({ ...(await raw.usage()), ...usage });
    await age();
    await clock.advance(50_000);
    expect(await count('write,copy')).toBe(waiting);
    for (let minutes = 0; minutes < 3; minutes += 1) await clock.advance(60_000);
    expect([await count('copy'), await count('write,copy')]).toEqual([
      waiting,
      Math.min(waiting, 30 - waiting),
    ]);
    expect(log.mock.calls.some(([, text]) => text.includes('nearly full'))).toBe(waiting === 0);
  },
);

test('[long] after the store has refused a copy, it does not fill the store again', async () => {
  const { bucket, clock, age, count, log } = await startLarge();
  const { copy } = bucket;
  let accepted = 0;
  bucket.copy = (entry) => (++accepted > 5 ? Promise.reject(storeFull('no space')) : copy!(entry));
  await age();
  await clock.advance(50_000);
  bucket.copy = copy;
  for (let minutes = 0; minutes < 3; minutes += 1) await clock.advance(60_000);
  expect(await count('write,copy')).toBe(0);
  expect(log).toHaveBeenCalledWith('warn', 'cleaning the store failed', expect.anything());
  await clock.advance(3_600_000 + 600_000);
  expect(await count('copy')).toBeGreaterThan(5);
});

test('the next compactor removes the originals, and no sooner', async () => {
  const { clock, age, stored, restart } = await start();
  await age();
  // Enough writes for a checkpoint after the copies.
  await age(4_200);
  restart();
  await clock.advance(45_000);
  expect(await stored()).toEqual(['write', 'copy']);
  injectLimits(CLEANER_LIMITS, { removed: Infinity });
  await clock.advance(60_000);
  expect(await stored()).toEqual(['copy']);
});

test("an owner's commit passes after a copy, and a former owner's does not", async () => {
  const { world, bucket, original, age } = await start();
  await age();
  await bucket.update(OLD, original.value, original.revision);
  await expect(bucket.update(OLD, original.value, original.revision)).rejects.toMatchObject({
    code: 'STALE_REVISION',
  });
  await world.send('add', {}, 'old');
  expect(await bucket.history(OLD)).toHaveLength(3);
});

test('an object that is deleted while its original waits stays deleted', async () => {
  const { world, raw, clock, age, stored } = await start();
  await age();
  await world.send(DELETE, {}, 'old');
  await clock.advance(40_000);
  expect(await raw.history(OLD)).toMatchObject([{ operation: 'delete' }]);
  await clock.advance(200_000);
  expect(await stored()).toEqual([]);
});

test('the reserve and a tombstone that is still needed move too', async () => {
  const { bucket, clock, age } = await start();
  const key = 'carts_spec_dev.default.gone';
  const outcomes: any = { deliveries: { senders: { sender: [1] } } };
  await bucket.delete(key, 0, 'zoe', encodeTombstone({ outcomes, isErased: true }));
  const tombstone = (await bucket.get(key))!;
  const heldAt = (await holdReserve(bucket, 0, 2 ** 20))!;
  const padding = async () => (await bucket.history(RESERVE_KEY)).map(({ value }) => value.length);
  const before = await padding();
  await age();
  // The tombstone's grace period, and then its original's.
  await clock.advance(200_000);
  await clock.advance(200_000);
  expect((await bucket.usage()).firstRevision).toBeGreaterThan(heldAt);
  expect(await bucket.get(key)).toMatchObject(tombstone);
  expect(await padding()).toEqual(before);
});

test('a value whose removal has failed is removed, and not copied', async () => {
  const { world, bucket, clock, age, stored } = await start();
  await world.send('add', {}, 'old');
  const current = (await bucket.get(OLD))!;
  const trim = jest.spyOn(bucket, 'trim').mockResolvedValue();
  await clock.advance(40_000);
  trim.mockRestore();
  expect(await stored()).toEqual(['write', 'write']);
  await age();
  expect(await stored()).toEqual(['write', 'copy']);
  expect(await bucket.history(OLD)).toMatchObject([current]);
});

test('copies keep their order and their time in a new epoch', async () => {
  const { world, host, bucket, clock, original, age } = await start();
  await world.send('add', {}, 'later');
  await age();
  await clock.advance(160_000);
  host.objects!.doubt('a spec has asked');
  const { revision, createdAt } = (await clock.until(bucket.get(OLD)))!;
  expect([revision, createdAt]).toEqual([original.revision + bucket.epoch!.offset, original.createdAt]);
  expect(revision).toBeGreaterThan(bucket.epoch!.revision);
  expect(await bucket.update(OLD, original.value, revision)).toBeGreaterThan(revision);
});
