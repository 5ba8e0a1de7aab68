// A view that follows some kinds, compared with the bucket after random writes, removals and faults.
import { RUNTIME_LIMITS } from '../../../actors/runtime/limits.ts';
import { advanceMark } from '../../../actors/runtime/store/compaction/compaction-mark.ts';
import { hostView } from '../../../actors/runtime/store/view/host-view.ts';
import { encode } from '../../../messaging/envelope.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { MemoryWorld } from '../../support/memory-world.ts';

const VALUE = encode({ object: { metadata: { uid: 'u' } }, actor: {} });

async function start(history = 3) {
  const world = new MemoryWorld();
  const { clock, network } = world;
  const open = (name: string) => clock.until(network.store(name).bucket('b', { history }));
  const bucket = await open('writer');
  await bucket.put('first._.a', VALUE);
  const options = {
    world: world.of('reader'),
    cluster: 'spec',
    limits: RUNTIME_LIMITS,
    followedKinds: ['a'],
  };
  const view = hostView(await open('reader'), options);
  await clock.until(view.start());
  const write = async (key: string, isDeletion = false) => {
    const { revision = 0, operation } = (await bucket.get(key)) ?? {};
    return isDeletion && operation === 'put'
      ? bucket.delete(key, revision)
      : bucket.update(key, VALUE, revision);
  };
  const connect = (isConnected: boolean) => {
    network.faults = { ...network.faults, connected: (name) => isConnected || name !== 'reader' };
    network.refresh();
  };
  return { clock, network, bucket, view, write, connect };
}

test('it reaches the revision of another kind when asked, and by itself within five seconds', async () => {
  const { clock, view, write } = await start();
  const startedAt = clock.monotonic();
  await clock.until(view.reach(await write('b._.x')));
  expect([clock.monotonic() - startedAt, view.count('b')]).toEqual([0, 0]);
  const revision = await write('b._.x');
  await clock.advance(5_001);
  expect(view.revision).toBe(revision);
});

test('it reports a value that the history limit has removed before any later change', async () => {
  const { clock, view, write, connect } = await start(64);
  const seen: string[] = [];
  view.onChange(({ key }) => void seen.push(key));
  view.onGap(() => seen.push('gap'));
  connect(false);
  for (const name of `xy${'x'.repeat(64)}`) await write(`a._.${name}`);
  connect(true);
  await clock.until(view.freshness.confirm());
  expect(seen.slice(0, 2)).toEqual(['gap', 'a._.y']);
});

test('it reloads if it may have missed a tombstone', async () => {
  const { clock, bucket, view, write, connect } = await start();
  await clock.until(view.reach(await write('a._.x')));
  connect(false);
  const tombstoneRevision = await write('a._.x', true);
  await clock.advance(RUNTIME_LIMITS.tombstoneGraceMs);
  await advanceMark(bucket, { tombstoneRevision });
  await bucket.trim('a._.x', tombstoneRevision);
  connect(true);
  await clock.until(view.freshness.confirm());
  expect(view.count('a')).toBe(0);
});

test.each([1, 2, 3, 4, 5, 6, 7, 8])(
  'it has each confirmed write, or reports a gap (seed %i)',
  async (seed) => {
    const { clock, network, view, write, connect } = await start();
    const random = seededRandom(seed);
    const delay = () => ({ delayMs: random.below(20) });
    network.faults = {
      onWatch: () => (random.below(5) === 0 ? 'break' : delay()),
      onRead: (name) => (name === 'reader' ? delay() : 'ok'),
    };
    let seen: number[] | undefined;
    view.onChange(({ revision }) => void seen?.push(revision), ['a']);
    view.onGap(() => (seen = undefined));
    const expectSame = (reader: typeof view, plural: string) => {
      const stored = network.buckets.get('b')!.snapshot(`${plural}.>`, 0);
      const revisions = (entries: Iterable<any>) => new Set(Array.from(entries, ({ revision }) => revision));
      expect(revisions(reader.all(plural))).toEqual(revisions(stored));
    };
    for (let round = 0; round < 12; round += 1) {
      const written: number[] = [];
      seen = [];
      connect(random.below(3) > 0);
      if (round === 4) void view.follow('b');
      for (let count = random.below(40); count > 0; count -= 1) {
        const plural = 'abc'[random.below(3)];
        const revision = await write(`${plural}._.${random.below(3)}`, random.below(4) === 0);
        if (plural === 'a') written.push(revision);
        await clock.advance(random.below(10));
      }
      connect(true);
      await clock.until(view.freshness.confirm());
      expectSame(view, 'a');
      expect(seen ?? written).toEqual(written);
      const other = await clock.until(Promise.resolve(view.ofKind('c')));
      await clock.until(other.idle.loadIfSmall('c').then(() => other.freshness.confirm()));
      expectSame(other, 'c');
      if (view.follows('b')) expectSame(view, 'b');
    }
    await clock.until(view.follow('b'));
    expectSame(view, 'b');
    expect([view.follows('b'), view.count('c')]).toEqual([true, 0]);
  },
);
