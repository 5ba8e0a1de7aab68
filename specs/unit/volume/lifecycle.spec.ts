// Reclaim policies, deletion protection for claims and volumes that are in use, and lost claims.
import type { FakeAgent } from '../../support/fake-agent.ts';
import { claim, podUsing, StorageWorld, storageClass, volume } from '../../support/storage-world.ts';

let world: StorageWorld;
let agent: FakeAgent;
beforeEach(async () => {
  world = new StorageWorld();
  await world.host('h1');
  agent = await world.storageNode('n1');
});

const phaseOf = async (name: string) => (await world.volume(name))?.status?.phase;

test('Retain keeps the volume Released until its claimRef is cleared', async () => {
  await world.create(volume('pv', '5Gi'));
  await world.create(claim('web', '5Gi'));
  await world.remove('persistentvolumeclaims', 'web');
  expect(await world.claim('web')).toBeUndefined();
  expect(await phaseOf('pv')).toBe('Released');
  await world.create(claim('web', '5Gi'));
  expect(await world.stateOf('web')).toBe('Pending ');
  await world.patch('persistentvolumes', 'pv', { spec: { claimRef: null } });
  expect(await world.stateOf('web')).toBe('Bound pv');
  expect(agent.storage.requests).toEqual([]);
});

test('Delete removes the PersistentVolume and its storage', async () => {
  await world.create(storageClass('fast'));
  await world.create(claim('web', '5Gi', { storageClassName: 'fast' }));
  const { volumeName } = (await world.claim('web')).spec!;
  expect([...agent.storage.volumes.keys()]).toEqual([volumeName]);
  await world.remove('persistentvolumeclaims', 'web');
  expect(await world.volume(volumeName!)).toBeUndefined();
  expect(agent.storage.volumes.size).toBe(0);
});

test('a volume whose deletion fails is Failed with an Event, and is deleted on a later retry', async () => {
  await world.create(storageClass('fast'));
  await world.create(claim('web', '5Gi', { storageClassName: 'fast' }));
  const { volumeName = '' } = (await world.claim('web')).spec!;
  agent.storage.refusalReason = 'device is busy';
  await world.remove('persistentvolumeclaims', 'web');
  expect((await world.volume(volumeName)).status).toEqual({ phase: 'Failed', message: 'device is busy' });
  expect(await world.eventsOf(volumeName)).toEqual(['VolumeFailedDelete: device is busy']);
  agent.storage.refusalReason = undefined;
  await world.advanceSeconds(30);
  expect(await world.volume(volumeName)).toBeUndefined();
});

test.each(['before', 'after'])(
  'a volume without a deleter is removed when it is deleted %s its claim',
  async (when) => {
    const { storage } = agent;
    await world.create(volume('pv', '5Gi', { persistentVolumeReclaimPolicy: 'Delete' }));
    await world.create(claim('web', '5Gi'));
    if (when === 'before') await world.remove('persistentvolumes', 'pv');
    expect(await phaseOf('pv')).toBe('Bound');
    await world.remove('persistentvolumeclaims', 'web');
    if (when === 'after') {
      expect((await world.volume('pv')).status).toEqual({
        phase: 'Failed',
        message: 'error getting deleter volume plugin for volume "pv": no deletable volume plugin matched',
      });
      await world.remove('persistentvolumes', 'pv');
    }
    expect(await world.volume('pv')).toBeUndefined();
    // A provisioned volume's storage is deleted before its object.
    await world.create(storageClass('fast'));
    await world.create(claim('made', '5Gi', { storageClassName: 'fast' }));
    const { volumeName = '' } = (await world.claim('made')).spec!;
    storage.refusalReason = 'device is busy';
    await world.remove('persistentvolumeclaims', 'made');
    await world.remove('persistentvolumes', volumeName);
    expect(await phaseOf(volumeName)).toBe('Failed');
    storage.refusalReason = undefined;
    await world.advanceSeconds(30);
    expect([await world.volume(volumeName), storage.volumes.size]).toEqual([undefined, 0]);
  },
);

test('deletes only dynamically provisioned CSI volumes with their claims', async () => {
  const driver = 'csi.example.com';
  const { storage } = await world.storageNode('n2', driver);
  storage.driver = driver;
  storage.isOnNode = false;
  const csi = { driver, volumeHandle: 'precious' };
  await world.create(
    volume('brought', '5Gi', { hostPath: undefined, csi, persistentVolumeReclaimPolicy: 'Delete' }),
  );
  await world.create(storageClass('csi', { provisioner: driver }));
  await world.create(claim('old', '5Gi'));
  await world.create(claim('new', '5Gi', { storageClassName: 'csi' }));
  const { volumeName = '' } = (await world.claim('new')).spec!;
  expect(await world.stateOf('old')).toBe('Bound brought');
  for (const name of ['old', 'new']) await world.remove('persistentvolumeclaims', name);
  await world.advanceSeconds(30);
  expect(storage.requests).toEqual([`provision ${volumeName}`, `unprovision ${volumeName}`]);
  expect(await world.volume(volumeName)).toBeUndefined();
  const message =
    'error getting deleter volume plugin for volume "brought": no deletable volume plugin matched';
  expect((await world.volume('brought')).status).toEqual({ phase: 'Failed', message });
  expect(await world.eventsOf('brought')).toEqual([`VolumeFailedDelete: ${message}`]);
});

test('a deleted claim stays while a pod uses it, and a deleted volume while it is bound', async () => {
  await world.create(volume('pv', '5Gi'));
  await world.create(claim('web', '5Gi'));
  await world.create(podUsing('user', ['web']));
  await world.remove('persistentvolumes', 'pv');
  await world.remove('persistentvolumeclaims', 'web');
  await world.advanceSeconds(600);
  expect((await world.claim('web')).metadata.deletionTimestamp).toBeDefined();
  expect(await phaseOf('pv')).toBe('Bound');
  await world.remove('pods', 'user');
  await world.advanceSeconds(1);
  expect([await world.claim('web'), await world.volume('pv')]).toEqual([undefined, undefined]);
});

test('removing the finalizer deletes a claim immediately', async () => {
  await world.create(volume('pv', '5Gi'));
  await world.create(claim('web', '5Gi'));
  await world.create(podUsing('user', ['web']));
  await world.remove('persistentvolumeclaims', 'web');
  await world.patch('persistentvolumeclaims', 'web', { metadata: { finalizers: null } });
  expect(await world.claim('web')).toBeUndefined();
});

test('a claim becomes Lost when its volume is force-deleted', async () => {
  await world.create(volume('pv', '5Gi'));
  await world.create(claim('web', '5Gi'));
  await world.remove('persistentvolumes', 'pv');
  await world.patch('persistentvolumes', 'pv', { metadata: { finalizers: null } });
  expect((await world.claim('web')).status?.phase).toBe('Lost');
  expect(await world.eventsOf('web')).toContain(
    'ClaimLost: Bound claim has lost its PersistentVolume. Any data on the volume is lost!',
  );
});

test('restores a cleared claimRef of a bound volume instead of binding another claim', async () => {
  await world.create(volume('pv', '5Gi'));
  await world.create(claim('web', '5Gi'));
  await world.create(podUsing('user', ['web']));
  await world.create(claim('other', '5Gi'));
  await world.patch('persistentvolumes', 'pv', { spec: { claimRef: null } });
  await world.advanceSeconds(30);
  expect([await world.stateOf('web'), await world.stateOf('other')]).toEqual(['Bound pv', 'Pending ']);
  expect((await world.volume('pv')).spec?.claimRef).toMatchObject({ namespace: 'default', name: 'web' });
  expect((await world.eventsOf('web')).join()).not.toContain('ClaimLost');
});

test('a Lost claim rebinds its recreated volume before other claims can', async () => {
  await world.create(volume('pv', '5Gi'));
  await world.create(claim('web', '5Gi'));
  await world.create(claim('other', '5Gi'));
  const forceDelete = async () => {
    await world.remove('persistentvolumes', 'pv');
    await world.patch('persistentvolumes', 'pv', { metadata: { finalizers: null } });
    expect(await world.stateOf('web')).toBe('Lost pv');
  };
  await forceDelete();
  await world.create(volume('pv', '6Gi'));
  expect([await world.stateOf('web'), await world.stateOf('other')]).toEqual(['Bound pv', 'Pending ']);
  expect((await world.claim('web')).status?.capacity).toEqual({ storage: '6Gi' });
  await forceDelete();
  const { namespace, name, uid } = (await world.claim('web')).metadata;
  await world.create(volume('pv', '5Gi', { claimRef: { namespace, name, uid } }));
  expect(await world.stateOf('web')).toBe('Bound pv');
  // A recreated volume that is too small goes to another claim only when the lost one is deleted.
  await forceDelete();
  await world.create(claim('small', '1Gi'));
  await world.create(volume('pv', '1Gi'));
  expect([await world.stateOf('web'), await world.stateOf('small')]).toEqual(['Lost pv', 'Pending ']);
  await world.remove('persistentvolumeclaims', 'web');
  expect(await world.stateOf('small')).toBe('Bound pv');
});
