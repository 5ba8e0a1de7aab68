// A host and a node lag while objects are deleted and their tombstones are compacted. Neither may keep or restore a
// deleted object.
import { CompactedLog } from '../../actors/runtime/index.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import { podNamed } from '../support/kernel-world.ts';
import { replaceMethod } from './support/planting.ts';
import { ScriptedWorld } from './support/scripted-world.ts';

const SEEDS = [0, 1, 2, 3, 4, 5, 6, 7];

/** Resolves to the components (store, view, list, node) whose pods differ from the expected ones. */
async function run(seed: number): Promise<string[]> {
  const random = seededRandom(seed);
  const world = new ScriptedWorld(seed, 1);
  const { timeline, client } = world;
  const [healthy, lagging] = [world.simHosts.get('h1')!, world.simHosts.get('h2')!];
  for (const host of [healthy, lagging]) {
    host.settings = {
      historyRetention: { maxAgeMs: 30_000 },
      limits: { shards: world.shards, tombstoneGraceMs: 5_000 },
    };
  }
  await world.start();
  const uids = new Map<string, string>();
  const create = async (name: string) => {
    uids.set(name, (await timeline.until(client.create(podNamed(name, { nodeName: 'n1' })))).metadata.uid!);
  };
  const names = ['p0', 'p1', 'p2', 'p3', 'p4', 'p5'];
  for (const name of names) await create(name);
  // In odd seeds the partition begins while the pods are starting.
  await timeline.advance(seed % 2 === 0 ? 5_000 : Math.floor(random.next() * 20));
  world.partition('h2', 'n1');
  await timeline.advance(10_000);
  for (const name of names) {
    if (name !== 'p0' && random.next() < 0.3) continue;
    await timeline.until(client.delete('pods', name, { gracePeriodSeconds: 0 }));
    uids.delete(name);
    await timeline.advance(1_000 + Math.floor(random.next() * 5_000));
    if (name !== 'p0' && random.next() < 0.4) await create(name);
  }
  await timeline.advance(50_000);
  const { bucket, view } = lagging.running!.kernel;
  expect(await healthy.running!.kernel.bucket.history('pods.default.p0')).toEqual([]);
  // The lagging host takes over all shards, and is the only host that the node can reach.
  healthy.crash();
  world.reconnect('h2');
  await timeline.advance(Math.floor(random.next() * 10_000));
  world.reconnect('n1');
  await timeline.advance(180_000);
  const stored = await Promise.all(names.map((name) => bucket.get(`pods.default.${name}`)));
  const found = {
    store: stored.flatMap((entry) => (entry ? [JSON.parse(Buffer.from(entry.value).toString()).object] : [])),
    view: [...view.all('pods')].map(({ record }) => record.object),
    list: (await timeline.until(client.list('pods'))).items,
    node: (await timeline.until(world.simNodes.get('n1')!.runtime.listPodSandbox())).map(({ uid }) => ({
      metadata: { uid },
    })),
  };
  const expected = [...uids.values()].sort().join();
  return Object.entries(found)
    .filter(
      ([, pods]) =>
        pods
          .map(({ metadata }) => metadata.uid)
          .sort()
          .join() !== expected,
    )
    .map(([component]) => component);
}

test.each(SEEDS)('seed %i: deleted pods stay deleted everywhere', async (seed) => {
  expect(await run(seed)).toEqual([]);
});

test('planted bug: a view that ignores the compaction mark keeps and lists deleted pods', async () => {
  const bug = replaceMethod(CompactedLog, 'mark', () => async () => ({
    compactedRevision: 0,
    tombstoneRevision: 0,
  }));
  try {
    expect(await run(0)).toEqual(['view', 'list']);
  } finally {
    bug.remove();
  }
});
