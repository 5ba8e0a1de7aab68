// Which entries the compactor removes and keeps, and how the retention policy is set.
import type { StartHostOptions } from '../../../actors/host.ts';
import {
  CompactedLog,
  clusterId,
  plainRecord,
  readMark,
  writePlainRecord,
} from '../../../actors/runtime/index.ts';
import { advanceMark } from '../../../actors/runtime/store/compaction-mark.ts';
import { retentionChecks } from '../../../cli/doctor/retention-checks.ts';
import { parseHistoryRetention } from '../../../cli/up/retention-flags.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { configMapOf, secretOf } from '../../support/retention.ts';

const MINUTE = 60_000;

async function start(options: Partial<StartHostOptions> = {}, world = new KernelWorld()) {
  const host = await world.host('h1', options);
  const client = world.client();
  const { bucket } = host.kernel;
  const retained = async (key: string) => (await bucket.history(key)).map(({ operation }) => operation);
  return { world, clock: world.clock, host, client, bucket, kept: retained };
}

test('removes old values after an hour and tombstones later, and never removes current objects', async () => {
  const { clock, client, bucket, kept: retained } = await start();
  const both = async () => [await retained('configmaps.default.a'), await retained('configmaps.default.b')];
  for (const name of ['a', 'b']) await clock.until(client.create(configMapOf(name, '1')));
  await clock.advance(10 * MINUTE);
  const current = await clock.until(client.replace(configMapOf('a', '2')));
  await clock.until(client.delete('configmaps', 'b'));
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
  expect(await clock.until(client.get('configmaps', 'a'))).toEqual(current);
});

test('the byte limit removes the oldest history first', async () => {
  const { clock, client, bucket } = await start({ historyRetention: { maxBytes: 2 ** 20 } });
  for (let index = 0; index < 30; index += 1) {
    await clock.until(client.create(configMapOf(`c${index}`, 'x'.repeat(100_000))));
    await clock.until(client.delete('configmaps', `c${index}`));
  }
  await clock.advance(2_000);
  expect((await bucket.usage()).sizeBytes).toBeLessThan(2 ** 20);
  expect(await bucket.history('configmaps.default.c29')).toHaveLength(2);
});

test('a name can be used again at once after its tombstone is removed', async () => {
  const limits = { tombstoneGraceMs: 1_000 };
  const { clock, client, kept: retained } = await start({ historyRetention: { maxAgeMs: 30_000 }, limits });
  await clock.until(client.create(configMapOf('a', '1')));
  await clock.until(client.delete('configmaps', 'a'));
  await clock.advance(40_000);
  expect(await retained('configmaps.default.a')).toEqual([]);
  const before = clock.now();
  await clock.until(client.create(configMapOf('a', '2')));
  expect(clock.now() - before).toBeLessThan(25);
});

test('a store without a retention policy removes only old Secret values, and a policy persists once set', async () => {
  const world = new KernelWorld();
  const old = {
    apiVersion: 'troupe.dev/v1',
    kind: 'Cluster',
    metadata: { name: 'spec' },
    spec: { shards: 64 },
  };
  await writePlainRecord(
    await world.of('old').store.bucket('troupe_spec'),
    clusterId('spec'),
    plainRecord(old),
    0,
  );
  const { clock, client, bucket, kept: retained, host } = await start({}, world);
  for (const objectOf of [configMapOf, secretOf]) {
    await clock.until(client.create(objectOf('a', '1')));
    await clock.until(client.replace(objectOf('a', '2')));
  }
  await clock.advance(4_000);
  expect(await retained('secrets.default.a')).toEqual(['put']);
  await clock.advance(65 * MINUTE);
  expect(await retained('configmaps.default.a')).toEqual(['put', 'put']);
  expect(JSON.stringify(await retentionChecks(bucket, 'spec'))).toContain('--history-retention 1h');
  const second = await world.host('h2', { historyRetention: { maxAgeMs: MINUTE } });
  await clock.until(second.stop());
  await clock.until(host.stop());
  await world.host('h3');
  await clock.advance(5_000);
  expect(await retained('configmaps.default.a')).toEqual(['put']);
  expect(JSON.stringify(await retentionChecks(bucket, 'spec'))).toMatch(/kept for 1m.*up to revision \d+/);
});

test.each([
  [{ compactedRevision: 2 }, 'current'],
  [{ tombstoneRevision: 2 }, 'GONE'],
])('a load that races with compaction to %j ends with %s', async (mark, expected) => {
  const bucket = await new KernelWorld().of('a').store.bucket('b');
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

test('validates the retention flags and options', async () => {
  expect(parseHistoryRetention({}, 'up')).toBeUndefined();
  expect(parseHistoryRetention({ historyRetention: '2h' }, 'up')).toStrictEqual({ maxAgeMs: 120 * MINUTE });
  expect(parseHistoryRetention({ historyMaxBytes: '1Gi' }, 'up')).toStrictEqual({ maxBytes: 2 ** 30 });
  for (const text of ['', '0', '-1', 'soon']) {
    expect(() => parseHistoryRetention({ historyRetention: text }, 'up')).toThrow('at least 30s');
    expect(() => parseHistoryRetention({ historyMaxBytes: text }, 'up')).toThrow('at least 1Mi');
  }
  for (const bad of [{ maxAgeMs: 1 }, { maxBytes: Number.NaN }, { age: 1 }, '1h', 5])
    await expect(start({ historyRetention: bad as never })).rejects.toThrow('historyRetention');
});
