// Binding many claims to as many volumes. A host's work grows linearly, not quadratically, and yields to other work.
import { VolumeMatcher } from '../../../actors/volume/claim/observe.ts';
import { StorageTable } from '../../../actors/volume/table.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { claim, StorageWorld, volume } from '../../support/storage-world.ts';

const CLAIM_COUNT = 150;

let world: StorageWorld;
/** Counts the volumes scanned, the match calls, and the longest run of match calls without yielding. */
let work: { volumes: number; matchCalls: number; consecutiveCalls: number };
beforeEach(async () => {
  world = new StorageWorld();
  await world.host('h1');
  work = { volumes: 0, matchCalls: 0, consecutiveCalls: 0 };
  const { availableVolumes: original } = StorageTable.prototype;
  jest.spyOn(StorageTable.prototype, 'availableVolumes').mockImplementation(function* (
    this: StorageTable,
    ...args
  ) {
    for (const one of original.apply(this, args)) {
      work.volumes += 1;
      yield one;
    }
  });
  const { next } = VolumeMatcher.prototype;
  let consecutiveCalls = 0;
  jest.spyOn(VolumeMatcher.prototype, 'next').mockImplementation(function (this: VolumeMatcher, key) {
    if (consecutiveCalls++ === 0) void Promise.resolve().then(() => (consecutiveCalls = 0));
    work.consecutiveCalls = Math.max(work.consecutiveCalls, consecutiveCalls);
    work.matchCalls += 1;
    return next.call(this, key);
  });
});
afterEach(() => jest.restoreAllMocks());

const createAll = (one: (name: string, size: string) => KubeObject) =>
  world.clock.until(
    Promise.all(
      Array.from({ length: CLAIM_COUNT }, (_, index) => world.api.create(one(`x-${index}`, '1Gi'))),
    ),
  );

test.each([
  ['the claims', volume, claim],
  ['the volumes', claim, volume],
])('binds 150 claims with linear work when %s are created last', async (_what, first, second) => {
  await createAll(first);
  await world.clock.advance(10_000);
  await createAll(second);
  await world.clock.advance(10_000);
  const { items } = await world.clock.until(world.api.list('persistentvolumeclaims'));
  const names = items.flatMap(({ spec }) => (spec as { volumeName?: string }).volumeName ?? []);
  expect(new Set(names).size).toBe(CLAIM_COUNT);
  expect(work.volumes).toBeLessThan(50 * CLAIM_COUNT);
  expect(work.matchCalls).toBeLessThan(15 * CLAIM_COUNT);
  expect(work.consecutiveCalls).toBeLessThanOrEqual(100);
});
