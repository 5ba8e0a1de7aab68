// A StatefulSet's claims: one per pod, reused when the pod is recreated, and deleted by the retention policy.
import { StorageWorld, storageClass } from '../../support/storage-world.ts';
import { statefulSet, template } from '../../support/workloads.ts';

const mounts = [{ name: 'data', mountPath: '/data' }];
const { metadata, spec } = template();
const containers = [{ ...spec.containers[0], volumeMounts: mounts }];
const claims = [
  {
    metadata: { name: 'data' },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
  },
];

async function setup(replicas: number, policy: object = {}) {
  const world = new StorageWorld();
  await world.host('h1');
  await world.storageNode('n1');
  await world.create(storageClass('quick', {}, true));
  const more = {
    template: { metadata, spec: { ...spec, containers } },
    volumeClaimTemplates: claims,
    persistentVolumeClaimRetentionPolicy: policy,
  };
  await world.create(statefulSet(replicas, more));
  await world.advanceSeconds(4);
  const names = async () => {
    const { items } = await world.clock.until(world.api.list('pvc'));
    return items.map((claim) => claim.metadata.name).sort();
  };
  const scale = async (count: number) => {
    await world.clock.until(world.api.scale('sts', 'web', count));
    await world.advanceSeconds(6);
  };
  return { world, names, scale };
}

test('each pod gets its own claim, which is retained across scaling and deletion by default', async () => {
  const { world, names, scale } = await setup(2);
  expect(await names()).toEqual(['data-web-0', 'data-web-1']);
  const before = await world.claim('data-web-1');
  expect(before.metadata.labels).toEqual({ app: 'web' });
  expect(before.metadata.ownerReferences).toBeUndefined();
  const pod = await world.pod('web-1');
  expect([pod.status.phase, pod.spec.volumes]).toEqual([
    'Running',
    expect.arrayContaining([{ name: 'data', persistentVolumeClaim: { claimName: 'data-web-1' } }]),
  ]);
  await scale(1);
  expect(await names()).toEqual(['data-web-0', 'data-web-1']);
  await scale(2);
  expect((await world.claim('data-web-1')).metadata.uid).toBe(before.metadata.uid);
  await world.remove('sts', 'web');
  await world.advanceSeconds(5);
  expect(await names()).toEqual(['data-web-0', 'data-web-1']);
});

test('whenScaled Delete removes the claim of a scaled-down pod, and scaling up creates a new one', async () => {
  const { world, names, scale } = await setup(2, { whenScaled: 'Delete' });
  const before = await world.claim('data-web-1');
  await scale(1);
  expect(await names()).toEqual(['data-web-0']);
  await scale(2);
  expect(await names()).toEqual(['data-web-0', 'data-web-1']);
  expect((await world.claim('data-web-1')).metadata.uid).not.toBe(before.metadata.uid);
  await world.remove('pods', 'web-1');
  await world.advanceSeconds(3);
  await world.remove('sts', 'web');
  await world.advanceSeconds(5);
  expect(await names()).toEqual(['data-web-0', 'data-web-1']);
});

test('whenDeleted Delete removes the claims with the StatefulSet, even if it is set later', async () => {
  const { world, names, scale } = await setup(2);
  const policy = { whenDeleted: 'Delete' };
  await world.patch('sts', 'web', { spec: { persistentVolumeClaimRetentionPolicy: policy } });
  await world.advanceSeconds(2);
  await scale(1);
  expect(await names()).toEqual(['data-web-0', 'data-web-1']);
  await world.remove('sts', 'web');
  await world.advanceSeconds(8);
  expect(await names()).toEqual([]);
});

test('a StatefulSet controls the claims that it will delete, unless they have another controller', async () => {
  const { world } = await setup(2);
  const type = { apiVersion: 'v1', kind: 'ConfigMap' };
  const { uid } = (await world.create({ ...type, metadata: { name: 'keeper' } })).metadata;
  const ownerReferences = [{ ...type, name: 'keeper', uid, controller: true }];
  await world.patch('pvc', 'data-web-1', { metadata: { ownerReferences } });
  await world.patch('sts', 'web', {
    spec: { persistentVolumeClaimRetentionPolicy: { whenDeleted: 'Delete' } },
  });
  await world.advanceSeconds(2);
  expect((await world.claim('data-web-0')).metadata.ownerReferences).toMatchObject([
    { kind: 'StatefulSet', controller: true, blockOwnerDeletion: true },
  ]);
  expect((await world.claim('data-web-1')).metadata.ownerReferences).toEqual(ownerReferences);
});
