// Volume snapshots: creation, status, deletion policies, restores and clones. No lost message may leak a snapshot on
// the driver.
import type { FakeAgent } from '../../support/fake-agent.ts';
import {
  claim,
  podUsing,
  StorageWorld,
  snapshot,
  snapshotClass,
  snapshotContent,
  storageClass,
} from '../../support/storage-world.ts';

const DRIVER = 'csi.example.com';
const FAST = { storageClassName: 'fast' };
const CLASS_FIELDS = { driver: DRIVER };

let world: StorageWorld;
let agent: FakeAgent;
beforeEach(async () => {
  world = new StorageWorld();
  await world.host('h1');
  agent = await world.storageNode('n1', DRIVER);
  agent.storage.driver = DRIVER;
  await world.create(storageClass('fast', { provisioner: DRIVER }));
  await world.create(claim('data', '2Gi', FAST));
});

const readSnapshot = (name = 'snap') => world.read('volumesnapshots', name);
const contents = async () =>
  (await world.clock.until(world.api.list('volumesnapshotcontents'))).items as any[];
const from = (name: string, kind = 'VolumeSnapshot') => ({
  ...FAST,
  dataSource: { kind, name, ...(kind === 'VolumeSnapshot' && { apiGroup: 'snapshot.storage.k8s.io' }) },
});

test("takes a snapshot with its driver's default class, and deletes it with the VolumeSnapshot", async () => {
  await world.create(snapshotClass('other', { driver: 'other.example.com' }, true));
  await world.create(snapshotClass('usual', { ...CLASS_FIELDS, parameters: { tier: 'cold' } }, true));
  const { metadata } = await world.create(snapshot('snap', 'data'));
  const content = `snapcontent-${metadata.uid}`;
  expect(await readSnapshot()).toMatchObject({
    metadata: { finalizers: ['snapshot.storage.kubernetes.io/volumesnapshot-bound-protection'] },
    spec: { volumeSnapshotClassName: 'usual' },
    status: {
      boundVolumeSnapshotContentName: content,
      creationTime: '2023-11-14T22:13:20Z',
      readyToUse: true,
      restoreSize: '2Gi',
    },
  });
  const volumeHandle = (await world.claim('data')).spec?.volumeName;
  expect(await world.read('volumesnapshotcontents', content)).toMatchObject({
    metadata: { labels: { 'snapshot.storage.kubernetes.io/managed-by': 'n1' } },
    spec: {
      deletionPolicy: 'Delete',
      driver: DRIVER,
      source: { volumeHandle },
      sourceVolumeMode: 'Filesystem',
      volumeSnapshotRef: { namespace: 'default', name: 'snap', uid: metadata.uid },
    },
    status: {
      snapshotHandle: `snapshot-${metadata.uid}-handle`,
      restoreSize: 2 * 1024 ** 3,
      creationTime: 1_700_000_000_000_000_000,
    },
  });
  expect((await world.eventsOf('snap')).sort()).toEqual([
    'CreatingSnapshot: Waiting for a snapshot default/snap to be created by the CSI driver.',
    'SnapshotCreated: Snapshot default/snap was successfully created by the CSI driver.',
    'SnapshotReady: Snapshot default/snap is ready to use.',
  ]);
  await world.remove('volumesnapshots', 'snap');
  expect([await readSnapshot(), await contents(), agent.storage.snapshots.size]).toEqual([undefined, [], 0]);
});

test("Retain keeps the content and the driver's snapshot, and deleting the content keeps the snapshot", async () => {
  await world.create(snapshotClass('keep', { ...CLASS_FIELDS, deletionPolicy: 'Retain' }));
  await world.create(snapshot('snap', 'data', { volumeSnapshotClassName: 'keep' }));
  await world.remove('volumesnapshots', 'snap');
  const [content] = await contents();
  expect([await readSnapshot(), content.status.readyToUse]).toEqual([undefined, true]);
  await world.remove('volumesnapshotcontents', content.metadata.name);
  expect([await contents(), agent.storage.snapshots.size]).toEqual([[], 1]);
});

test('a deleted content stays until its VolumeSnapshot is deleted', async () => {
  await world.create(snapshotClass('usual', CLASS_FIELDS, true));
  await world.create(snapshot('snap', 'data'));
  const [{ metadata }] = await contents();
  await world.remove('volumesnapshotcontents', metadata.name);
  await world.advanceSeconds(10);
  expect([(await contents()).length, agent.storage.snapshots.size]).toEqual([1, 1]);
  await world.remove('volumesnapshots', 'snap');
  expect([await readSnapshot(), await contents(), agent.storage.snapshots.size]).toEqual([undefined, [], 0]);
});

test('binds a pre-provisioned content to its VolumeSnapshot, and refuses a second one', async () => {
  const preProvisioned = { source: { volumeSnapshotContentName: 'brought' } };
  agent.storage.snapshots.set('brought', { sizeBytes: 1024 ** 3 });
  await world.create(snapshot('snap', '', preProvisioned));
  expect(await world.eventsOf('snap')).toEqual(['SnapshotContentMissing: VolumeSnapshotContent is missing']);
  await world.create(snapshotContent('brought', 'snap'));
  await world.create(snapshot('other', '', preProvisioned));
  expect((await readSnapshot()).status).toMatchObject({ readyToUse: true, restoreSize: '1Gi' });
  expect((await readSnapshot()).status.error).toBeUndefined();
  expect((await readSnapshot('other')).status).toMatchObject({
    readyToUse: false,
    error: { message: 'VolumeSnapshotContent [brought] is bound to a different snapshot' },
  });
  for (const name of ['other', 'snap']) await world.remove('volumesnapshots', name);
  expect([await contents(), agent.storage.snapshots.size]).toEqual([[], 0]);
});

test.each<[string, object, object, string]>([
  [
    'no claim',
    { source: { persistentVolumeClaimName: 'none' } },
    {},
    'SnapshotContentCreationFailed: Failed to create snapshot content with error failed to retrieve PVC none from ' +
      'the lister: persistentvolumeclaim "none" not found',
  ],
  [
    'no class',
    { volumeSnapshotClassName: 'none' },
    {},
    'GetSnapshotClassFailed: Failed to get snapshot class with error volumesnapshotclass.snapshot.storage.k8s.io ' +
      '"none" not found',
  ],
  [
    'no default class',
    {},
    {},
    'SetDefaultSnapshotClassFailed: Failed to set default snapshot class with error cannot find default snapshot class',
  ],
  [
    'a class of another driver',
    { volumeSnapshotClassName: 'usual' },
    { driver: 'other.example.com' },
    'SnapshotContentCreationFailed: Failed to create snapshot content with error VolumeSnapshotClass ' +
      `usual is for driver other.example.com, but the volume uses ${DRIVER}`,
  ],
  [
    'an incomplete Secret reference',
    { volumeSnapshotClassName: 'usual' },
    { parameters: { 'csi.storage.k8s.io/snapshotter-secret-name': 's' } },
    'SnapshotContentCreationFailed: Failed to create snapshot content with error ' +
      'parameters[csi.storage.k8s.io/snapshotter-secret-namespace]: Required value: a Secret reference needs both a name and a ' +
      'namespace',
  ],
])('reports an error and can be deleted immediately with %s', async (_what, spec, more, expected) => {
  await world.create(snapshotClass('usual', { ...CLASS_FIELDS, ...more }));
  await world.create(snapshot('snap', 'data', spec));
  expect(await world.eventsOf('snap')).toEqual([expected]);
  const { status } = await readSnapshot();
  expect(status).toMatchObject({ readyToUse: false, error: { message: expected.replace(/^\w+: /, '') } });
  await world.remove('volumesnapshots', 'snap');
  expect([await readSnapshot(), await contents()]).toEqual([undefined, []]);
});

test('retries with back-off while the driver refuses, and then succeeds', async () => {
  await world.create(snapshotClass('usual', CLASS_FIELDS, true));
  agent.storage.refusalReason = `CSI driver ${DRIVER} does not support snapshots`;
  await world.create(snapshot('snap', 'data'));
  await world.advanceSeconds(600);
  const attempts = agent.storage.requests.filter((one) => one.startsWith('snapshot')).length;
  expect(attempts).toBeGreaterThan(5);
  expect(attempts).toBeLessThan(30);
  expect((await readSnapshot()).status.error.message).toMatch(/does not support snapshots$/);
  expect(await world.eventsOf('snap')).toContain(`SnapshotCreationFailed: ${agent.storage.refusalReason}`);
  agent.storage.refusalReason = undefined;
  await world.advanceSeconds(300);
  const { readyToUse, error } = (await readSnapshot()).status;
  expect([readyToUse, error]).toEqual([true, undefined]);
});

test('lost replies create only one snapshot, and none remains if it is deleted in the meantime', async () => {
  await world.create(snapshotClass('usual', CLASS_FIELDS, true));
  agent.storage.lostReplies = 4;
  await world.create(snapshot('snap', 'data'));
  await world.advanceSeconds(1);
  expect(agent.storage.snapshots.size).toBe(1);
  await world.clock.until(world.api.delete('volumesnapshots', 'snap'));
  await world.advanceSeconds(120);
  expect([await readSnapshot(), await contents(), agent.storage.snapshots.size]).toEqual([undefined, [], 0]);
});

test('host crashes during creation and deletion neither duplicate nor leak snapshots', async () => {
  const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
  await world.create(snapshotClass('usual', CLASS_FIELDS, true));
  const crashDuring = async (host: string, work: (name: string) => Promise<unknown>) => {
    const { crash } = await world.host(host);
    await world.advanceSeconds(20);
    agent.storage.inProgressReplies = 6;
    await world.clock.until(Promise.all(names.map(work)));
    await world.clock.advance(5);
    crash();
    await world.advanceSeconds(120);
  };
  await crashDuring('h2', (name) => world.api.create(snapshot(name, 'data')));
  const { items } = await world.clock.until(world.api.list('volumesnapshots'));
  expect(items.map(({ status }) => status?.readyToUse)).toEqual(names.map(() => true));
  expect(agent.storage.snapshots.size).toBe(names.length);
  await crashDuring('h3', (name) => world.api.delete('volumesnapshots', name));
  expect([await readSnapshot('a'), await contents(), agent.storage.snapshots.size]).toEqual([
    undefined,
    [],
    0,
  ]);
});

test("passes the class's Secret to the driver on create and delete", async () => {
  const prefix = 'csi.storage.k8s.io/snapshotter-secret';
  const parameters = { [`${prefix}-name`]: `of-$\{volumesnapshot.name}`, [`${prefix}-namespace`]: 'default' };
  const stringData = { password: 'correct-horse' };
  await world.create({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'of-snap' }, stringData });
  await world.create(snapshotClass('usual', { ...CLASS_FIELDS, parameters }, true));
  await world.create(snapshot('snap', 'data'));
  expect(JSON.stringify(await contents())).not.toMatch(/correct-horse|password/);
  await world.remove('volumesnapshots', 'snap');
  expect(agent.storage.secrets).toMatchObject({ snapshot: stringData, unsnapshot: stringData });
});

test('reports an invalid reply from a node, and retries', async () => {
  await world.create(snapshotClass('usual', CLASS_FIELDS, true));
  agent.storage.malformedReplies = 4;
  await world.create(snapshot('snap', 'data'));
  await world.advanceSeconds(5);
  expect((await readSnapshot()).status.error.message).toBe('invalid response from "n1" to snapshot');
  await world.advanceSeconds(20);
  expect((await readSnapshot()).status).toMatchObject({ readyToUse: true });
  expect(agent.storage.snapshots.size).toBe(1);
});

test('polls a snapshot that is not ready, and a restore waits for it', async () => {
  await world.create(snapshotClass('usual', CLASS_FIELDS, true));
  agent.storage.areSnapshotsReady = false;
  await world.create(snapshot('snap', 'data'));
  await world.create(claim('copy', '2Gi', from('snap')));
  expect(await world.eventsOf('copy')).toEqual([
    'ProvisioningFailed: failed to provision volume with StorageClass "fast": error getting handle for DataSource ' +
      'Type VolumeSnapshot by Name snap: snapshot snap is not Ready',
  ]);
  agent.storage.areSnapshotsReady = true;
  await world.advanceSeconds(10);
  expect(await world.stateOf('copy')).toMatch(/^Bound pvc-/);
  const { volumeName = '' } = (await world.claim('copy')).spec!;
  const [{ status }] = await contents();
  expect(agent.storage.volumes.get(volumeName)).toMatchObject({
    from: { snapshotHandle: status.snapshotHandle },
  });
});

test('a deleted snapshot stays while a volume is being restored from it', async () => {
  await world.create(snapshotClass('usual', CLASS_FIELDS, true));
  await world.create(snapshot('snap', 'data'));
  agent.storage.inProgressReplies = 3;
  await world.clock.until(world.api.create(claim('copy', '2Gi', from('snap'))));
  await world.remove('volumesnapshots', 'snap');
  expect(await world.eventsOf('snap')).toContain(
    'SnapshotDeletePending: Snapshot is being used to restore a PVC',
  );
  expect(agent.storage.snapshots.size).toBe(1);
  await world.advanceSeconds(60);
  expect(await world.stateOf('copy')).toMatch(/^Bound pvc-/);
  expect([await readSnapshot(), agent.storage.snapshots.size]).toEqual([undefined, 0]);
});

test('a deleted claim stays while a snapshot of it is being taken', async () => {
  await world.create(snapshotClass('usual', CLASS_FIELDS, true));
  agent.storage.inProgressReplies = 3;
  await world.create(snapshot('snap', 'data'));
  await world.remove('persistentvolumeclaims', 'data');
  expect((await world.claim('data')).metadata.deletionTimestamp).toBeDefined();
  await world.advanceSeconds(60);
  expect([await world.claim('data'), (await readSnapshot()).status.readyToUse]).toEqual([undefined, true]);
});

const failed = (why: string) =>
  `ProvisioningFailed: failed to provision volume with StorageClass "fast": ${why}`;
const GIB = 1024 ** 3;

test.each<[string, string, object, string]>([
  [
    'too small',
    '1Gi',
    {},
    'error getting handle for DataSource Type VolumeSnapshot by Name snap: requested volume size ' +
      `${GIB} is less than the size ${2 * GIB} for the source snapshot snap`,
  ],
  [
    'no such snapshot',
    '2Gi',
    from('none'),
    'error getting handle for DataSource Type VolumeSnapshot by Name none: error getting snapshot none from api ' +
      'server: volumesnapshots "none" not found',
  ],
  [
    'a clone that is too small',
    '1Gi',
    from('data', 'PersistentVolumeClaim'),
    'error getting handle for DataSource Type PersistentVolumeClaim by Name data: new PVC request must be greater ' +
      `than or equal in size to the specified PVC data source, requested ${GIB} but source is ${2 * GIB}`,
  ],
  [
    'an unsupported kind',
    '2Gi',
    { dataSource: { apiGroup: 'example.com', kind: 'Backup', name: 'b' } },
    'claim dataSource Backup is not supported',
  ],
])('does not provision from an invalid data source: %s', async (_what, size, spec, why) => {
  await world.create(snapshotClass('usual', CLASS_FIELDS, true));
  await world.create(snapshot('snap', 'data'));
  await world.create(claim('copy', size, { ...from('snap'), ...spec }));
  expect(await world.eventsOf('copy')).toEqual([failed(why)]);
  expect(agent.storage.volumes.size).toBe(1);
});

test('reports that the loop provisioner supports neither clones nor snapshots', async () => {
  await world.storageNode('n2', 'troupe.dev/loop');
  await world.create(storageClass('local', { provisioner: 'troupe.dev/loop' }));
  await world.create(
    claim('copy', '2Gi', { ...from('data', 'PersistentVolumeClaim'), storageClassName: 'local' }),
  );
  expect((await world.eventsOf('copy')).at(-1)).toMatch(
    /"local": troupe.dev\/loop provisions only empty volumes, but the claim has a dataSource$/,
  );
  await world.create(claim('plain', '2Gi', { storageClassName: 'local' }));
  await world.create(snapshot('snap', 'plain'));
  expect(await world.eventsOf('snap')).toEqual([
    'SnapshotContentCreationFailed: Failed to create snapshot content with error snapshotting non-CSI volumes is not ' +
      'supported, snapshot:default/snap',
  ]);
});

test('provisions a clone from its source volume, on a node that can reach the source', async () => {
  const second = await world.storageNode('n2', DRIVER);
  await world.create(
    storageClass('late', { provisioner: DRIVER, volumeBindingMode: 'WaitForFirstConsumer' }),
  );
  const spec = { ...from('data', 'PersistentVolumeClaim'), storageClassName: 'late' };
  await world.create(claim('copy', '2Gi', spec));
  await world.create(podUsing('user', ['copy']));
  await world.advanceSeconds(5);
  expect(await world.stateOf('copy')).toMatch(/^Bound pvc-/);
  const { volumeName: source } = (await world.claim('data')).spec!;
  const { volumeName = '', dataSourceRef } = (await world.claim('copy')).spec!;
  expect(dataSourceRef).toEqual({ kind: 'PersistentVolumeClaim', name: 'data' });
  expect(agent.storage.volumes.get(volumeName)).toMatchObject({ from: { volumeHandle: source } });
  expect(second.storage.volumes.size).toBe(0);
});
