// kubelet's volume metrics: how often an agent measures a claim, and what a slow or broken volume does to a scrape.
import { MemoryStorage } from '../../../../drivers/storage/memory.ts';
import { startCluster } from '../../../../library/cluster.ts';
import { startSpecGateway } from '../../../support/gateway.ts';
import { metric } from '../../../support/telemetry.ts';

const podUsing = (name: string) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name },
  spec: {
    containers: [{ name: 'main', image: 'app', volumeMounts: [{ name: 'disk', mountPath: '/data' }] }],
    volumes: [{ name: 'disk', persistentVolumeClaim: { claimName: 'data' } }],
  },
});
const OBJECTS = [
  {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata: { name: 'sized' },
    provisioner: 'troupe.dev/loop',
    volumeBindingMode: 'WaitForFirstConsumer',
  },
  {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: 'data' },
    spec: {
      storageClassName: 'sized',
      accessModes: ['ReadWriteOnce'],
      resources: { requests: { storage: '4Ki' } },
    },
  },
  podUsing('a'),
  podUsing('b'),
];
const DATA = { namespace: 'default', persistentvolumeclaim: 'data' };

test('a claim has one series however many pods mount it, and is in the summary of each [long]', async () => {
  const gateway = await startSpecGateway({ nodes: 1 });
  try {
    await gateway.cluster.apply(OBJECTS);
    for (const name of ['a', 'b'])
      await gateway.cluster.pod(name).until(({ status }) => status?.phase === 'Running');
    const get = (path: string) => gateway.request('GET', `/api/v1/nodes/n1/proxy/${path}`);
    expect(metric((await get('metrics')).text, 'kubelet_volume_stats_capacity_bytes', DATA)).toBe(4_096);
    const volume = [
      {
        name: 'disk',
        pvcRef: { name: 'data', namespace: 'default' },
        capacityBytes: 4_096,
        availableBytes: 4_096,
        usedBytes: 0,
      },
    ];
    expect((await get('stats/summary')).value.pods).toMatchObject([{ volume }, { volume }]);
  } finally {
    await gateway.close();
  }
});

test('a claim is measured once a minute, and has no series while that fails or hangs, or nothing mounts it', async () => {
  await using cluster = await startCluster({ nodes: 1, time: 'virtual' });
  await cluster.apply(OBJECTS);
  const stats = jest.spyOn(MemoryStorage.prototype, 'stats').mockResolvedValue({ usedBytes: 1 });
  const usedAfter = async (time: string) => {
    await cluster.advance(time);
    return metric(await cluster.metrics('n1'), 'kubelet_volume_stats_used_bytes', DATA);
  };
  expect([await usedAfter('10s'), await usedAfter('50s')]).toEqual([1, 1]);
  expect(stats).toHaveBeenCalledTimes(1);

  let fail!: (error: Error) => void;
  stats.mockReturnValueOnce(
    new Promise((_, reject) => {
      fail = reject;
    }),
  );
  expect([await usedAfter('10s'), await usedAfter('2m')]).toEqual([1, undefined]);
  expect(stats).toHaveBeenCalledTimes(2);
  fail(new Error('stale file handle'));
  stats.mockRejectedValueOnce(new Error('stale file handle'));
  expect([await usedAfter('1s'), await usedAfter('1m')]).toEqual([undefined, 1]);

  for (const name of ['a', 'b']) await cluster.delete('pods', name);
  expect(await usedAfter('35s')).toBeUndefined();
});
