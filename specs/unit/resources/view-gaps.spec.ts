// A host whose view lags while the store removes entries: its watches end with 410, and its lists stay consistent.

import { CompactedLog, encodeRecord, plainRecord, View } from '../../../actors/runtime/index.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { apiWorld, configMap, secret } from '../../support/api-world.ts';
import { KernelWorld } from '../../support/kernel-world.ts';

/** Runs `write` while the host's watches of the store are stalled, and then makes them resume from the store. */
async function whileLagging(world: KernelWorld, write: () => Promise<unknown>): Promise<void> {
  let isFirst = true;
  const resumesAt = world.clock.monotonic() + 4_000;
  world.network.faults = {
    onWatch: (_client, bucket) => {
      if (bucket.endsWith('_leases')) return 'ok';
      if (world.clock.monotonic() < resumesAt) return { delayMs: 4_000 };
      if (!isFirst) return 'ok';
      isFirst = false;
      return 'break';
    },
  };
  await write();
  await world.clock.advance(5_000);
}

test.each([
  [60, 60, false],
  [100, 1, true],
])(
  'after %i changes of one key a watch has seen %i of them; ended with 410: %s',
  async (count, seen, isGone) => {
    const { world, client, until, watch } = await apiWorld();
    await until(client.create(configMap('hot')));
    const received = await watch('configmaps', { sendInitialEvents: false });
    await whileLagging(world, async () => {
      for (let n = 1; n <= count; n += 1) await until(client.patch('cm', 'hot', { data: { n: String(n) } }));
    });
    expect(received).toEqual([...Array(seen).fill('MODIFIED hot'), ...(isGone ? ['GONE'] : [])]);
    const { items } = await until(client.list('configmaps', { fieldSelector: 'metadata.name=hot' }));
    expect(items).toMatchObject([{ data: { n: String(count) } }]);
  },
);

test('a watch cannot resume from before a purged Secret value', async () => {
  const { world, host, client, until, watch } = await apiWorld();
  const { resourceVersion } = (await until(client.create(secret('key', Buffer.from('0'))))).metadata;
  const received = await watch('secrets', { resourceVersion });
  await whileLagging(world, async () => {
    for (const value of ['MQ==', 'Mg==', 'Mw=='])
      await until(client.patch('secrets', 'key', { data: { value } }));
    const { bucket } = host.kernel;
    await bucket.trim('secrets.default.key', (await bucket.get('secrets.default.key'))!.revision - 1);
  });
  expect(received).toEqual(['MODIFIED key', 'GONE']);
  expect(await watch('secrets', { resourceVersion })).toEqual(['GONE']);
});

test('a watch of Events ends with 410 when one was replaced before the host read it', async () => {
  const { world, client, until, watch } = await apiWorld();
  const involvedObject = { kind: 'Pod', namespace: 'default', name: 'web' };
  await until(client.create({ apiVersion: 'v1', kind: 'Event', metadata: { name: 'e' }, involvedObject }));
  const received = await watch('events', { sendInitialEvents: false });
  await whileLagging(world, async () => {
    for (const count of [2, 3, 4]) await until(client.patch('events', 'e', { count }));
  });
  expect(received).toEqual(['MODIFIED e', 'GONE']);
  expect((await until(client.list('events'))).items).toMatchObject([{ count: 4 }]);
});

test.each([1, 2, 3, 4, 5])(
  'seed %i: a synced view equals the store at its revision, and reports gaps',
  async (seed) => {
    const world = new KernelWorld();
    const random = seededRandom(seed);
    const bucket = await world.of('writer').store.bucket('b', { history: 2 });
    world.network.faults = {
      onWatch: () => (random.below(8) === 0 ? 'break' : { delayMs: random.below(12) }),
    };
    const log = new CompactedLog(await world.of('reader').store.bucket('b'));
    const view = new View({ bucket: log, clock: world.clock, trace: world.trace, backlog: 10 });
    const stored = new Map<string, number>();
    const states = [''];
    const stateOf = (pairs: Iterable<readonly [string, number]>) => [...pairs].sort().join(' ');
    const write = async (key: string) => {
      if (stored.has(key) && key !== 'things._.first' && random.below(4) === 0) {
        await bucket.delete(key, stored.get(key)!);
        stored.delete(key);
      } else stored.set(key, await bucket.put(key, encodeRecord(plainRecord(configMap('thing')))));
      states.push(stateOf(stored));
    };
    await write('things._.first');
    await world.clock.until(view.start());
    let gaps = 0;
    let previous: number | undefined;
    const skipped: number[] = [];
    view.onGap(() => {
      gaps += 1;
      previous = undefined;
    });
    view.onChange(({ revision }) => {
      if (!view.isSynced) return;
      if (previous !== undefined && revision !== previous + 1) skipped.push(revision);
      previous = revision;
    });
    let checked = 0;
    for (let step = 0; step < 400; step += 1) {
      await write(`things._.k${random.below(4)}`);
      await world.clock.advance(random.below(step % 50 < 20 ? 3 : 25));
      if (!view.isSynced) continue;
      checked += 1;
      expect(stateOf([...view.everything()].map(({ key, revision }) => [key, revision]))).toBe(
        states[view.revision],
      );
    }
    view.stop();
    expect(skipped).toEqual([]);
    expect(Math.min(gaps, checked)).toBeGreaterThan(0);
  },
);
