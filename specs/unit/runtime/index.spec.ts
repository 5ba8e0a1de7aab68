// What the indexer writes and reads. specs/sim/index.long.spec.ts covers its faults.
import { Compactor } from '../../../actors/runtime/store/compaction/compactor.ts';
import {
  decodeTerms,
  encodeTerms,
  indexedOf,
  WAKE_RULES,
} from '../../../actors/runtime/store/index/index-terms.ts';
import { MISSING_HEADER_LIMITS } from '../../../actors/runtime/store/index/missing-headers.ts';
import { recordIn } from '../../../actors/runtime/store/record/record.ts';
import { encode } from '../../../messaging/envelope.ts';
import { injectLimits } from '../../support/limits.ts';
import { RuntimeWorld } from '../../support/runtime-world.ts';

const DAY = 86_400_000;
const CHECKPOINT = 'indexes._.checkpoint';

async function start() {
  const world = new RuntimeWorld();
  const host = await world.host('h1');
  const state = world.network.buckets.get('troupe_spec')!;
  const commit = (name: string, actor: object = {}, hasHeader = true) => {
    const key = `notes_spec.default.${name}`;
    const before = state.newest(key, 0);
    const record: any = { object: { metadata: {} }, actor: { settled: true, ...actor } };
    const [now, was] = [record, before && recordIn(before)].map((one) =>
      indexedOf(WAKE_RULES, 'notes_spec', one),
    );
    return host.bucket.update(
      key,
      encode(record),
      before?.revision ?? 0,
      hasHeader ? encodeTerms(now, was) : undefined,
    );
  };
  const writes = () =>
    state.since(1, 'index-wake.>', 0).map((entry) => recordIn(entry)?.object.spec?.at ?? 'deleted');
  const found = async () => [...(await host.index.lookUp('wake')).keys.keys()];
  return { world, clock: world.clock, host, commit, writes, found };
}

test('short work and a postponed timer cost no read and no write', async () => {
  const { world, clock, host, commit, writes } = await start();
  new Compactor(host, undefined);
  await clock.advance(1_000);
  const at = clock.now() + DAY;
  const reads: string[] = [];
  world.network.faults.onRead = (_client, _bucket, key) => {
    reads.push(key);
    return 'ok';
  };
  for (const round of [0, 1, 2]) {
    await commit('short', { settled: false });
    await commit('short');
    await commit('timer', { deadlines: { a: at + round } });
    await clock.advance(4_000);
  }
  expect([writes(), reads.filter((key) => /^(notes|index-)/.test(key))]).toEqual([[at], []]);
});

test('an entry follows long work, the timer after it, an earlier timer and the end', async () => {
  const { clock, host, commit, writes } = await start();
  new Compactor(host, undefined);
  const at = clock.now() + DAY;
  for (const actor of [
    { settled: false },
    { deadlines: { a: at } },
    { deadlines: { a: at, b: at - 1 } },
    {},
  ]) {
    await commit('a', actor);
    await clock.advance(4_000);
  }
  expect(writes()).toEqual([0, at, at - 1, 'deleted']);
});

test('records without headers are scanned until they are indexed, and a copied checkpoint is replaced', async () => {
  const { clock, host, commit, writes, found } = await start();
  for (let at = 0; at <= 1_100; at += 1) await commit(`n${at}`, { settled: at % 1_100 > 0 }, false);
  const waiting = ['notes_spec.default.n0', 'notes_spec.default.n1100'];
  expect([await host.index.isBuilt(), await found()]).toEqual([false, waiting]);
  const compactor = new Compactor(host, undefined);
  await clock.advance(5_000);
  expect([await host.index.isBuilt(), await found(), writes()]).toEqual([true, waiting, [0, 0]]);
  compactor.stop();
  await host.bucket.put(CHECKPOINT, (await host.bucket.get(CHECKPOINT))!.value);
  expect(await host.index.isBuilt()).toBe(false);
  new Compactor(host, undefined);
  await clock.advance(6_000);
  expect([await host.index.isBuilt(), writes()]).toEqual([true, [0, 0]]);
});

test('a rebuild takes records without headers from one consumer', async () => {
  injectLimits(MISSING_HEADER_LIMITS, { requests: 2 });
  const { world, clock, host, commit, writes } = await start();
  for (let at = 0; at < 200; at += 1) await commit(`n${at}`, { settled: at % 50 > 0 }, false);
  const read = new Set<string>();
  world.network.faults.onRead = (_client, _bucket, key) => {
    if (key.startsWith('notes')) read.add(key);
    return 'ok';
  };
  new Compactor(host, undefined);
  await clock.advance(5_000);
  expect([await host.index.isBuilt(), writes()]).toEqual([true, [0, 0, 0, 0]]);
  expect(read.size).toBeLessThanOrEqual(3);
});

test('a header that is cut or changed anywhere is ignored, or has only valid terms', () => {
  const now = { schema: 's', terms: { wake: 12.5, gc: 0 }, storedAt: 3, shape: 'x' };
  const text = encodeTerms(now, { schema: 's', terms: { stuck: 0 } })!;
  expect(decodeTerms(text)).toEqual({ ...now, was: { stuck: 0 } });
  for (let at = 0; at < text.length; at += 1) {
    expect(decodeTerms(text.slice(0, at))).toBeUndefined();
    for (const other of ['.', '>', '"', 'null', '1e999', '[]']) {
      const header = decodeTerms(text.slice(0, at) + other + text.slice(at + 1));
      for (const pair of Object.entries({ ...header?.was, ...header?.terms }))
        expect(pair.join()).toMatch(/^\w+,[\d.]+$/);
    }
  }
});
