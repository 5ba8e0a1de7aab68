// Claims that name no class, in an embedded cluster.
import { type Cluster, startCluster } from '../../../index.ts';

const spec = {
  containers: [{ name: 'main', image: 'postgres' }],
  volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }],
};

async function createClaimAndPod(cluster: Cluster): Promise<void> {
  await cluster.resource('persistentvolumeclaims').create({
    metadata: { name: 'data' },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
  });
  await cluster.resource('pods').create({ metadata: { name: 'db' }, spec });
}

test('defaultStorageClass binds a claim that names no class', async () => {
  await using cluster = await startCluster({ time: 'virtual', defaultStorageClass: true });
  await createClaimAndPod(cluster);
  await cluster.pod('db').until((pod) => pod.status?.phase === 'Running');
  expect(await cluster.get('pvc', 'data')).toMatchObject({
    spec: { storageClassName: 'troupe-local-path' },
    status: { phase: 'Bound' },
  });
});

test('without a default class, a wait for the claim, its pod or a rollout names the option', async () => {
  await using cluster = await startCluster({ time: 'virtual' });
  await createClaimAndPod(cluster);
  const labels = { app: 'db' };
  const deployments = cluster.resource('deployments');
  await deployments.create({
    metadata: { name: 'db' },
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  });
  const soon = { withinMs: 2_000 };
  const advice = /"data" names no StorageClass.*defaultStorageClass: true/;
  const claim = cluster.resource('persistentvolumeclaims').ref('data');
  await expect(claim.until(() => false, soon)).rejects.toThrow(advice);
  await expect(cluster.pod('db').until(() => false, soon)).rejects.toThrow(advice);
  await expect(deployments.ref('db').rollout.untilComplete(soon)).rejects.toThrow(advice);
});

test('a wait that has another cause does not name the option', async () => {
  await using cluster = await startCluster({ time: 'virtual', nodes: 0, defaultStorageClass: true });
  await createClaimAndPod(cluster);
  await expect(cluster.pod('db').until(() => false, { withinMs: 2_000 })).rejects.toMatchObject({
    code: 'TIMEOUT',
    message: expect.not.stringContaining('defaultStorageClass'),
  });
});
