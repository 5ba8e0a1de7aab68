// Historical reads: compared with recorded lists, at the edge of the retention window, and with invalid options.

import { diffOf } from '../../../actors/resources/history/diff.ts';
import type { ObjectList } from '../../../client/types.ts';
import { startCluster } from '../../../index.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { configMapOf } from '../../support/retention.ts';

async function start(maxAgeMs = 30_000) {
  const world = new KernelWorld();
  await world.host('h1', { historyRetention: { maxAgeMs }, limits: { tombstoneGraceMs: 2_000 } });
  return { clock: world.clock, client: world.client() };
}

test.each([1, 2])(
  'a list with asOf equals the list recorded at that time, or has expired (seed %d)',
  async (seed) => {
    const { clock, client } = await start();
    const random = seededRandom(seed);
    const recorded: { atMs: number; list: ObjectList }[] = [];
    for (let step = 0; step < 60; step += 1) {
      const name = `c${random.below(6)}`;
      await clock.until(client.apply(configMapOf(name, `${step}`)));
      if (random.below(3) === 0) await clock.until(client.delete('cm', name));
      recorded.push({ list: await clock.until(client.list('cm')), atMs: clock.now() });
      await clock.advance(1_000);
    }
    for (const { atMs, list } of recorded) {
      for (const asOf of [list.metadata.resourceVersion, new Date(atMs)]) {
        const result = await clock.until(
          client.list('cm', { asOf }).then(
            ({ items }) => items,
            ({ code }) => code,
          ),
        );
        const ageMs = clock.now() - atMs;
        expect([ageMs < 40_000 && list.items, ageMs > 30_000 && 'GONE']).toContainEqual(result);
      }
    }
  },
);

test('an idle cluster keeps its retention window when the entry at the compaction mark is removed', async () => {
  const { clock, client } = await start();
  await clock.advance(5_000);
  await clock.until(client.create(configMapOf('a', '1')));
  await clock.until(client.delete('cm', 'a'));
  await clock.advance(45_000);
  expect((await clock.until(client.list('cm', { asOf: new Date(clock.now() - 29_000) }))).items).toEqual([]);
});

test('large objects are paged, and their diffs truncated', async () => {
  const { clock, client } = await start();
  for (const name of ['a', 'b']) await clock.until(client.create(configMapOf(name, 'x'.repeat(600_000))));
  const list = await clock.until(client.list('cm'));
  await clock.until(client.replace(configMapOf('b', 'y'.repeat(600_000))));
  expect(await clock.until(client.list('cm', { asOf: list.metadata.resourceVersion }))).toEqual(list);
  const { diff, truncated } = (await clock.until(client.history('cm', 'b'))).changes[1]!;
  expect(diff).toContainEqual({ op: 'replace', path: '/data/value' });
  expect(truncated).toBe(true);
});

test('history reports a timer and a controller as causes', async () => {
  const { clock, client } = await start(600_000);
  const pod = '{spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}';
  const spec = `{schedule: "* * * * *", jobTemplate: {spec: {template: ${pod}}}}`;
  await clock.until(
    client.apply(`{apiVersion: batch/v1, kind: CronJob, metadata: {name: c}, spec: ${spec}}`),
  );
  await clock.advance(65_000);
  const { changes } = await clock.until(client.history('cronjobs', 'c'));
  expect(changes.map(({ cause }) => cause.type)).toContain('timer');
  const [job] = (await clock.until(client.list('jobs'))).items;
  const { cause } = (await clock.until(client.history('jobs', job!.metadata.name))).changes[0]!;
  expect(cause).toMatchObject({ type: 'create', from: 'cronjobs.default.c' });
});

test('rejects an invalid or future asOf', async () => {
  const { clock, client } = await start();
  const times = ['2020-02-30T00:00:00Z', '2020-01-01', '2999-01-01T00:00:00Z', new Date(Number.NaN)];
  for (const asOf of ['', 0, -1, 1.5, 99_999, Number.NaN, ...times])
    await expect(clock.until(client.list('cm', { asOf }))).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  await expect(clock.until(client.list('events', { asOf: 1 }))).rejects.toThrow('no history');
  await expect(clock.until(client.list('cm', { asOf: 1, resourceVersion: '1' }))).rejects.toThrow(
    'with asOf',
  );
});

test('a diff escapes keys and removes array items from the end', () => {
  expect(diffOf({ 'a/b': [1, 2, 3], c: null }, { 'a/b': [1], c: {}, constructor: 1 })).toEqual([
    { op: 'remove', path: '/a~1b/2', oldValue: 3 },
    { op: 'remove', path: '/a~1b/1', oldValue: 2 },
    { op: 'replace', path: '/c', oldValue: null, value: {} },
    { op: 'add', path: '/constructor', value: 1 },
  ]);
});

test('states have their current names, even in records written in the first version', async () => {
  await using cluster = await startCluster({ time: 'virtual' });
  await cluster.apply(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {
    selector: {matchLabels: {a: b}},
    template: {metadata: {labels: {a: b}}, spec: {containers: [{name: main, image: nginx}]}}}}`);
  await cluster.advance('1s');
  const states = (await cluster.history('deployments', 'web')).changes.map(({ state }) => state.to);
  expect(states).toContain('scaling');
  expect(states).not.toContain('resting');
});
