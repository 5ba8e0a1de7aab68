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
