// The audit finds and repairs each sort of wrong entry, at a bounded cost, and reports nothing else.

import { Compactor } from '../../../actors/runtime/store/compaction/compactor.ts';
import { clusterId } from '../../../actors/runtime/store/compaction/retention.ts';
import { EPOCH_GAP, withEpoch } from '../../../actors/runtime/store/epoch.ts';
import { AUDIT_KEY, AUDIT_LIMITS } from '../../../actors/runtime/store/index/index-audit.ts';
import { decodeEntry, encodeEntry, entryKey } from '../../../actors/runtime/store/index/index-entries.ts';
import { encodeTerms, indexedOf, WAKE_RULES } from '../../../actors/runtime/store/index/index-terms.ts';
import { CHECKPOINT_LIMITS } from '../../../actors/runtime/store/index/indexer.ts';
import { ObjectBucket } from '../../../actors/runtime/store/object-bucket.ts';
import { ensureCluster } from '../../../actors/runtime/store/record/cluster-record.ts';
import { updatePlainRecord } from '../../../actors/runtime/store/record/plain-records.ts';
import { recordIn } from '../../../actors/runtime/store/record/record.ts';
import { encode } from '../../../messaging/envelope.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { injectLimits } from '../../support/limits.ts';
import { RuntimeWorld } from '../../support/runtime-world.ts';

const DAY = 86_400_000;
const PERIOD_MS = 20_000;
const NONE = { missing: 0, stale: 0, damaged: 0, orphaned: 0 };
const keyOf = (name: string) => `notes_spec.default.${name}`;
const wake = (name: string) => entryKey('wake', keyOf(name));

/** The actors `n0`, `n1` and so on each have a timer and its entry. */
async function start(count = 4, open?: (world: RuntimeWorld) => Promise<ObjectBucket>) {
  injectLimits(CHECKPOINT_LIMITS, { writes: 4 });
  const world = new RuntimeWorld();
  const { clock, network } = world;
  const host = await world.host('h1', { objects: await open?.(world) });
  const state = network.buckets.get('troupe_spec')!;
  const at = clock.now() + 10 * DAY;
  const commit = (name: string, actor: object = {}) => {
    const before = state.newest(keyOf(name), 0);
    const record: any = { object: { metadata: {} }, actor: { settled: true, ...actor } };
    const [now, was] = [record, before && recordIn(before)].map((one) =>
      indexedOf(WAKE_RULES, 'notes_spec', one),
    );
    return host.bucket.update(keyOf(name), encode(record), before?.revision ?? 0, encodeTerms(now, was));
  };
  let compactor = new Compactor(host, undefined);
  for (let n = 0; n < count; n += 1) await commit(`n${n}`, { deadlines: { a: at } });
  await clock.advance(8_000);
  const restart = () => {
    compactor.stop();
    compactor = new Compactor(host, undefined);
  };
  /** Changes a value in place, so that no watch sees it. */
  const overwrite = (key: string, value: Uint8Array) => Object.assign(state.newest(key, 0)!, { value });
  const timeOf = (name: string) => decodeEntry(state.newest(wake(name), 0))?.at;
  const logged = () => world.lines.filter(({ level }) => level !== 'debug');
  return { world, clock, network, host, state, at, commit, restart, overwrite, timeOf, logged };
}

test('a missing, a stale, a damaged and an orphaned entry are repaired and reported after a day', async () => {
  const { clock, host, state, at, overwrite, timeOf, logged } = await start(5);
  state.lose(wake('n0'));
  overwrite(wake('n1'), encodeEntry(at + 1, undefined));
  overwrite(wake('n2'), Buffer.from('{"obj'));
  state.lose(keyOf('n3'));
  await clock.advance(30_000);
  expect([host.auditCounts.audits, timeOf('n0')]).toEqual([0, undefined]);
  const now = clock.now.bind(clock);
  jest.spyOn(clock, 'now').mockImplementation(() => now() + DAY);
  await clock.advance(8_000);
  expect(['n0', 'n1', 'n2', 'n3', 'n4'].map(timeOf)).toEqual([at, at, at, undefined, at]);
  const repairs = { missing: 1, stale: 1, damaged: 1, orphaned: 1 };
  expect(host.auditCounts).toEqual({ audits: 1, repairs });
  expect(logged()[0]).toMatchObject({ level: 'warn', message: 'the audit repaired entries of the index' });
  expect(Object.assign({}, ...logged().map(({ fields }) => fields))).toMatchObject(repairs);
});

test('an entry whose tombstone or newest version is lost is repaired', async () => {
  const { clock, host, state, at, commit, timeOf } = await start();
  await commit('n0');
  await commit('n1', { deadlines: { a: at - 1 } });
  await clock.advance(8_000);
  for (const name of ['n0', 'n1']) state.lose(wake(name));
  injectLimits(AUDIT_LIMITS, { periodMs: PERIOD_MS });
  await clock.advance(PERIOD_MS);
  expect(['n0', 'n1'].map(timeOf)).toEqual([undefined, at - 1]);
  expect(host.auditCounts.repairs).toEqual({ ...NONE, stale: 1, orphaned: 1 });
});

test('the entry of a record that cannot be read, and an early entry, are left as they are', async () => {
  const { clock, host, at, commit, overwrite, timeOf, logged } = await start();
  overwrite(keyOf('n0'), Buffer.from('a later format'));
  await commit('n1', { deadlines: { a: at + DAY } });
  injectLimits(AUDIT_LIMITS, { periodMs: PERIOD_MS });
  await clock.advance(PERIOD_MS);
  expect(['n0', 'n1'].map(timeOf)).toEqual([at, at]);
  expect([host.auditCounts, logged()]).toEqual([{ audits: 1, repairs: NONE }, []]);
});

test('a new indexer audits at once after a restart of the store, and not otherwise', async () => {
  const { clock, network, host, state, at, restart, timeOf } = await start();
  state.lose(wake('n0'));
  restart();
  await clock.advance(8_000);
  expect(host.auditCounts.audits).toBe(0);
  network.buckets.get('troupe_spec_leases')!.lose(AUDIT_KEY);
  restart();
  await clock.advance(8_000);
  expect([host.auditCounts.audits, timeOf('n0')]).toEqual([1, at]);
});

test('each report of lost messages starts one audit', async () => {
  injectLimits(AUDIT_LIMITS, { lossCheckMs: 5_000 });
  const { clock, host, state, at, restart, timeOf, logged } = await start();
  for (const [index, name] of ['n0', 'n1'].entries()) {
    state.lose(wake(name), true);
    await clock.advance(12_000);
    restart();
    await clock.advance(12_000);
    expect([host.auditCounts.audits, timeOf(name)]).toEqual([index + 1, at]);
  }
  expect(logged()[0]).toMatchObject({ message: 'the store reports lost messages: auditing the index' });
});

test('an audit keeps to its reads in each second, and the next indexer continues it', async () => {
  const { clock, network, host, state, at, restart, timeOf } = await start(60);
  state.lose(wake('n59'));
  injectLimits(AUDIT_LIMITS, { stepReads: 2 });
  network.buckets.get('troupe_spec_leases')!.lose(AUDIT_KEY);
  restart();
  await clock.advance(2_000);
  const next = jest.spyOn(host.bucket, 'next');
  await clock.advance(60_000);
  expect(next.mock.calls.length).toBeLessThanOrEqual(2 * 60);
  const passed = next.mock.calls[40]![1];
  next.mockClear();
  restart();
  await clock.advance(60_000);
  await clock.advance(20_000);
  expect(next.mock.calls[0]![1]).toBeGreaterThan(passed);
  expect([host.auditCounts.audits, timeOf('n59')]).toEqual([1, at]);
});

test('an audit finishes in a store that has entries from before its epoch', async () => {
  const { clock, host, state, at, timeOf } = await start(4, async (world) => {
    const owner = { world: world.of('h1'), cluster: world.cluster };
    const raw = await owner.world.store.bucket('troupe_spec', {});
    await ensureCluster(raw, owner.world, world.cluster, { shards: world.shards });
    for (const key of ['revived.one', 'revived.two']) await raw.put(key, encode({}));
    const epoch = { revision: EPOCH_GAP + 3, offset: EPOCH_GAP };
    await updatePlainRecord(raw, clusterId(world.cluster), (record) => withEpoch(record!, epoch));
    return new ObjectBucket(raw, owner);
  });
  state.lose(wake('n0'));
  injectLimits(AUDIT_LIMITS, { periodMs: PERIOD_MS, stepReads: 50 });
  await clock.advance(PERIOD_MS);
  expect([host.auditCounts.audits, timeOf('n0')]).toEqual([1, at]);
});

test('an audit that cannot read is logged, and finishes later', async () => {
  const { clock, network, host, state, at, timeOf, logged } = await start();
  state.lose(wake('n0'));
  injectLimits(AUDIT_LIMITS, { periodMs: PERIOD_MS });
  network.faults.onRead = (_client, _bucket, key) => (key === wake('n0') ? 'lose' : 'ok');
  await clock.advance(50_000);
  expect(logged()[0]).toMatchObject({ level: 'warn', message: 'the audit of the index failed' });
  network.faults = {};
  await clock.advance(20_000);
  expect([host.auditCounts.repairs.missing, timeOf('n0')]).toEqual([1, at]);
});

test.each([1, 2, 3])(
  'audits beside commits and a second indexer report no fault, seed %d [long]',
  async (seed) => {
    const { world, clock, network, host, state, at, commit, timeOf } = await start(20);
    injectLimits(AUDIT_LIMITS, { periodMs: 3_000, stepReads: 40 });
    const random = seededRandom(seed);
    network.faults.onRead = () => ({ delayMs: random.below(20) });
    network.faults.onWatch = () => ({ delayMs: random.below(50) });
    const versions = [{}, { settled: false }, { deadlines: { a: at } }, { deadlines: { a: at - DAY } }];
    for (let round = 0; round < 200; round += 1) {
      const name = `n${random.below(20)}`;
      const entry = state.newest(wake(name), 0);
      if (random.below(10) > 0) await clock.until(commit(name, versions[random.below(4)]));
      else
        await clock.until(
          host.bucket.update(wake(name), encodeEntry(at, 0), entry?.revision ?? 0).catch(() => 0),
        );
      await clock.advance(random.below(400));
    }
    await clock.advance(10_000);
    expect(host.auditCounts.audits).toBeGreaterThan(1);
    expect(host.auditCounts.repairs).toEqual(NONE);
    expect(world.lines.filter(({ message }) => /repaired/.test(message))).toEqual([]);
    for (let n = 0; n < 20; n += 1) {
      const { wake: termAt } = indexedOf(
        WAKE_RULES,
        'notes_spec',
        recordIn(state.newest(keyOf(`n${n}`), 0)!),
      ).terms;
      if (termAt === undefined) expect(timeOf(`n${n}`)).toBeUndefined();
      else expect(timeOf(`n${n}`)).toBeLessThanOrEqual(termAt);
    }
  },
);
