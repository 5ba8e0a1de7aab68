// An object keeps its resourceVersion while it does not change.
import { startCluster } from '../../../library/cluster.ts';
import { apiWorld } from '../../support/api-world.ts';

const pod = {
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'web' },
  spec: { nodeSelector: { disk: 'ssd' }, containers: [{ name: 'main', image: 'nginx' }] },
};

test('commits of actor state alone are invisible to reads, watches and preconditions', async () => {
  const { world, host, ask, watch } = await apiWorld();
  const created = await ask('create', 'pods', {}, pod);
  await world.clock.advance(100);
  const before = await ask('get', 'pods/web');
  const { resourceVersion } = before.metadata;
  const events = await watch('pods', { resourceVersion });
  for (let round = 0; round < 40; round += 1) {
    await world.clock.until(
      host.kernel.router.ask(
        { plural: 'pods', namespace: 'default', name: 'web' },
        { type: 'pod.place' },
        { from: 'spec' },
      ),
    );
    await world.clock.advance(10);
  }
  expect(host.kernel.view.get('pods.default.web')!.revision).toBeGreaterThanOrEqual(
    Number(resourceVersion) + 80,
  );
  expect(await ask('get', 'pods/web')).toEqual(before);
  expect(await ask('get', 'pods/web', { resourceVersion })).toEqual(before);
  expect((await ask('list', 'pods')).items).toEqual([before]);
  expect(await ask('replace', 'pods/web', {}, before)).toEqual(before);
  expect([events, await watch('pods', { resourceVersion })]).toEqual([[], []]);

  await expect(ask('replace', 'pods/web', {}, created)).rejects.toMatchObject({ code: 'CONFLICT' });
  await ask('patch', 'pods/web', { resourceVersion }, { metadata: { labels: { a: 'b' } } });
  await world.clock.advance(100);
  expect(events).toEqual(['MODIFIED web']);
  await expect(ask('replace', 'pods/web', {}, before)).rejects.toMatchObject({ code: 'CONFLICT' });
});

test('an unschedulable pod is written again only when the reason changes', async () => {
  const cluster = await startCluster({ time: 'virtual' });
  try {
    await cluster.create(pod);
    await cluster.advance('1m');
    expect((await cluster.history('pods', 'web')).changes.map(({ state }) => state?.to)).toEqual([
      'placing',
      'unschedulable',
    ]);
    const { items } = await cluster.list('events', { fieldSelector: 'reason=FailedScheduling' });
    expect(items[0]!.count).toBeGreaterThan(1);
    await cluster.patch('nodes', 'n1', { spec: { unschedulable: true } });
    await cluster.advance('80s');
    expect(JSON.stringify((await cluster.get('pods', 'web')).status)).toContain('were unschedulable');
  } finally {
    await cluster.close();
  }
});
