// The snapshots of a machine and its clone in one repository: who finds the other, and what waits until when.

import { MemorySnapshots, shareRepositories } from '../../../actors/node/drivers/storage/memory-snapshots.ts';
import { MemoryTree } from '../../../actors/node/drivers/volumes/memory-tree.ts';
import { pauseNothing } from '../../../actors/node/ports/snapshot-rules.ts';
import { VolumeProblem } from '../../../actors/node/ports/volumes.ts';
import { recoveryChecks } from '../../../cli/doctor/recovery-checks.ts';
import { unmarkedTwins, withTwoWritersOf } from '../../../daemon/store/restored-repositories.ts';
import { encode } from '../../../messaging/envelope.ts';
import { serialQueue } from '../../../messaging/serial-queue.ts';
import { originTags } from '../../../schemas/volume/snapshot-tags.ts';
import { PROVISIONER } from '../../support/fake-storage.ts';
import { CLASSES, ids, list, SCHEDULE } from '../../support/snapshot-backups.ts';
import { CLAIM, PARAMETERS, SnapshotWorld } from '../../support/snapshot-world.ts';
import { claim, snapshotClass, storageClass } from '../../support/storage-world.ts';

afterEach(() => jest.restoreAllMocks());

function storeOf({ firstHost }: SnapshotWorld): any {
  const entries = [CLASSES, 'volumesnapshotcontents'].flatMap((plural) => [
    ...firstHost.kernel.view.all(plural),
  ]);
  return { records: entries.map(({ key, record }) => ({ key, value: encode(record), revision: 1 })) };
}
const doctor = (world: SnapshotWorld) => JSON.stringify(recoveryChecks(storeOf(world), ''));

async function takeOnClone(world: SnapshotWorld, name = 'clone'): Promise<void> {
  const volume = (await world.claim(CLAIM)).spec!.volumeName!;
  const clone = new MemoryTree();
  shareRepositories(clone, world);
  clone.put(`/${volume}`, world.nodes.get('n1')!.machine.volumes.tree.lstat('/etc/machine-id')!);
  const request = {
    name,
    parameters: PARAMETERS,
    secrets: { RESTIC_PASSWORD: 'p' },
    tags: originTags({ volume }),
  };
  await new MemorySnapshots(clone, () => world.clock.now()).take(
    request as never,
    `/${volume}`,
    pauseNothing,
  );
}

test('a deletion finds a clone before the next snapshot does, and waits until the annotation is removed', async () => {
  const world = await new SnapshotWorld().open();
  await world.save('manual');
  await takeOnClone(world);
  await world.remove('volumesnapshots', 'manual');
  await world.advanceSeconds(120);
  expect(await ids(world)).toHaveLength(2);
  expect((await world.troupe('why volumesnapshotclass/offsite')).text).toContain('has two writers');
  await world.patch(CLASSES, 'offsite', { metadata: { annotations: { 'troupe.dev/two-writers': null } } });
  await world.advanceSeconds(1);
  expect(await ids(world)).toHaveLength(1);
});

test("after a clone's snapshot of the same volume nothing is deleted, until the annotation is removed", async () => {
  const world = await new SnapshotWorld().open(SCHEDULE);
  await world.save('manual');
  await world.advanceSeconds(125);
  const before = (await list(world)).snapshots.map(({ id }) => id);
  await takeOnClone(world);
  await world.advanceSeconds(120);
  await world.remove('volumesnapshots', 'manual');
  await world.advanceSeconds(5);
  expect((await list(world)).snapshots.map(({ id }) => id)).toEqual(expect.arrayContaining(before));
  expect(String(await world.eventsOf(CLAIM))).toContain('has two writers');
  expect(doctor(world)).toContain('troupe annotate volumesnapshotclass offsite troupe.dev/two-writers-');
  await world.patch(CLASSES, 'offsite', { metadata: { annotations: { 'troupe.dev/two-writers': null } } });
  await world.advanceSeconds(125);
  // The clone's snapshot has no object here, so it stays.
  expect((await list(world)).snapshots).toHaveLength(3);
});

describe.each(['is not ready', 'is deleted', 'was deleted before a start'])(
  "if the volume's node %s",
  (state) => {
    test.each([
      ['deletes a snapshot', false],
      ["finds a clone's later snapshot, and deletes only once the annotation is removed", true],
    ])('another node %s', async (_title, hasClone) => {
      const world = await new SnapshotWorld().open();
      await world.startNode('n2');
      await world.save('manual');
      await world.save('newer');
      await world.loseNode('n1');
      const isRestart = state === 'was deleted before a start';
      if (hasClone && !isRestart) await takeOnClone(world);
      await world.advanceSeconds(5);
      if (state !== 'is not ready') await world.remove('nodes', 'n1');
      if (isRestart) {
        await world.clock.until(world.firstHost.stop());
        await world.host('h2');
        await world.advanceSeconds(10);
        if (hasClone) await takeOnClone(world);
      }
      await world.remove('volumesnapshots', 'manual');
      await world.advanceSeconds(120);
      expect(await ids(world)).toHaveLength(hasClone ? 3 : 1);
      const { annotations = {} } = (await world.read(CLASSES, 'offsite')).metadata;
      expect('troupe.dev/two-writers' in annotations).toBe(hasClone);
      await world.patch(CLASSES, 'offsite', {
        metadata: { annotations: { 'troupe.dev/two-writers': null } },
      });
      await world.advanceSeconds(65);
      expect(await ids(world)).toHaveLength(hasClone ? 2 : 1);
    });
  },
);

describe.each([
  ['is not ready', false],
  ['is a new machine', true],
])("a restored cluster whose volume's node %s", (_title, isReplaced) => {
  test.each([false, true])(
    'deletes despite the last snapshot of its original (after a restart: %s)',
    async (restarts) => {
      const world = await new SnapshotWorld().open();
      await world.startNode('n2');
      await world.save('manual');
      const setReadOnly = (value: string | null) =>
        world.patch(CLASSES, 'offsite', { metadata: { annotations: { 'troupe.dev/read-only': value } } });
      await setReadOnly('true');
      await world.loseNode('n1');
      if (isReplaced) await replaceFirstNode(world);
      await takeOnClone(world);
      await world.advanceSeconds(5);
      await setReadOnly(null);
      if (restarts) {
        await world.clock.until(world.firstHost.stop());
        await world.host('h2');
        await world.advanceSeconds(10);
      }
      await world.remove('volumesnapshots', 'manual');
      await world.advanceSeconds(5);
      expect(await ids(world)).toHaveLength(1);
    },
  );
});

async function replaceFirstNode(world: SnapshotWorld): Promise<void> {
  await world.remove('nodes', 'n1');
  world.nodes.delete('n1');
  await world.startNode('n1');
  await world.advanceSeconds(1);
}

test("a new machine with the name of a lost node deletes that node's snapshots", async () => {
  const world = await new SnapshotWorld().open();
  await world.save('manual');
  await world.loseNode('n1');
  await replaceFirstNode(world);
  await world.remove('volumesnapshots', 'manual');
  await world.advanceSeconds(5);
  expect(await ids(world)).toEqual([]);
});

test("a lost node's snapshots go to a node that is older than they are, and to a newer one if that fails", async () => {
  const world = await new SnapshotWorld().open();
  await world.startNode('n2');
  const names = ['a', 'b', 'c', 'd'];
  for (const name of names) await world.save(name);
  for (const node of ['n3', 'n4']) await world.startNode(node);
  await world.loseNode('n1');
  const { remove } = MemorySnapshots.prototype;
  jest.spyOn(MemorySnapshots.prototype, 'remove').mockImplementation(function (this: any, request) {
    if (this.tree === world.nodes.get('n2')!.machine.volumes.tree) throw new VolumeProblem('no route');
    return remove.call(this, request);
  });
  for (const name of names) await world.remove('volumesnapshots', name);
  await world.advanceSeconds(120);
  expect(await ids(world)).toHaveLength(4);
  await world.advanceSeconds(900);
  expect(await ids(world)).toEqual([]);
});

test('a deletion that has waited still goes to an older node', async () => {
  const world = await new SnapshotWorld().open();
  await world.startNode('n2');
  const names = ['a', 'b', 'c', 'd'];
  for (const name of names) await world.save(name);
  for (const node of ['n3', 'n4']) await world.startNode(node);
  await world.loseNode('n1');
  await world.patch(CLASSES, 'offsite', { metadata: { annotations: { 'troupe.dev/two-writers': 'now' } } });
  for (const name of names) await world.remove('volumesnapshots', name);
  await world.advanceSeconds(300);
  const removals = jest.spyOn(MemorySnapshots.prototype, 'remove');
  await resume(world, 'offsite');
  const trees = removals.mock.contexts.map(({ tree }: any) => tree);
  expect(trees.map((tree) => tree === world.nodes.get('n2')!.machine.volumes.tree)).toEqual(
    names.map(Boolean),
  );
});

async function resume(world: SnapshotWorld, name: string): Promise<void> {
  await world.patch(CLASSES, name, { metadata: { annotations: { 'troupe.dev/two-writers': null } } });
  await world.advanceSeconds(130);
}

test('slow deletions all continue when the annotation is removed, also after a second report', async () => {
  const world = await new SnapshotWorld().open();
  const names = ['a', 'b', 'c', 'd'];
  for (const name of names) await world.save(name);
  await takeOnClone(world);
  const { remove } = MemorySnapshots.prototype;
  const inTurn = serialQueue();
  jest.spyOn(MemorySnapshots.prototype, 'remove').mockImplementation(function (this: any, request) {
    return inTurn(() => world.clock.sleep(3_000).then(() => remove.call(this, request)));
  });
  for (const name of names) await world.remove('volumesnapshots', name);
  await world.advanceSeconds(120);
  const counts = [(await ids(world)).length];
  await takeOnClone(world, 'last');
  for (const _report of [1, 2]) {
    await resume(world, 'offsite');
    counts.push((await ids(world)).length);
  }
  expect(counts).toEqual([5, 6, 2]);
});

test.each(['before', 'after'])(
  'another node deletes nothing if the class was deleted %s the report of a twin',
  async (order) => {
    const world = await new SnapshotWorld().open();
    await world.startNode('n2');
    for (const name of ['held', 'later']) await world.save(name);
    await takeOnClone(world);
    if (order === 'before') await world.remove(CLASSES, 'offsite');
    await world.remove('volumesnapshots', 'held');
    await world.advanceSeconds(5);
    if (order === 'after') await world.remove(CLASSES, 'offsite');
    await world.loseNode('n1');
    await world.remove('volumesnapshots', 'later');
    await world.advanceSeconds(130);
    expect(await ids(world)).toHaveLength(3);
    expect((await world.troupe('why volumesnapshot/held')).text).toContain(
      'Create a VolumeSnapshotClass for /backups',
    );
    expect(doctor(world)).toMatch(/\/backups has two writers.*create a VolumeSnapshotClass/);
    const removals = jest.spyOn(MemorySnapshots.prototype, 'remove');
    const parameters = { ...PARAMETERS, repository: '/backups/' };
    await world.create(snapshotClass('new', { driver: PROVISIONER, parameters }));
    await world.advanceSeconds(65);
    expect(doctor(world)).not.toContain('create a VolumeSnapshotClass');
    // A node of 0.9 would take a request to adopt for a deletion.
    expect(removals).not.toHaveBeenCalled();
    expect(await ids(world)).toHaveLength(3);
    await resume(world, 'new');
    expect(await ids(world)).toHaveLength(1);
  },
);

test('another node deletes nothing if the class was deleted during the snapshot that found a twin', async () => {
  const world = await new SnapshotWorld().open();
  await world.startNode('n2');
  await world.save('older');
  await takeOnClone(world);
  const { take } = MemorySnapshots.prototype;
  jest.spyOn(MemorySnapshots.prototype, 'take').mockImplementation(function (this: any, ...args) {
    return world.clock.sleep(10_000).then(() => take.apply(this, args));
  });
  await world.save('slow');
  await world.remove(CLASSES, 'offsite');
  await world.advanceSeconds(30);
  await world.loseNode('n1');
  await world.remove('volumesnapshots', 'older');
  await world.advanceSeconds(65);
  expect(await ids(world)).toHaveLength(3);
  expect((await world.troupe('why volumesnapshot/older')).text).toContain('has two writers');
});

test('a snapshot that is newer than the replacement of the class is not deleted either', async () => {
  const world = await new SnapshotWorld().open();
  await world.save('older');
  await takeOnClone(world);
  await world.save('reports');
  const { metadata, ...rest } = await world.read(CLASSES, 'offsite');
  const { 'troupe.dev/two-writers': found, ...annotations } = metadata.annotations!;
  expect(found).toBeDefined();
  await world.remove(CLASSES, 'offsite');
  await world.create({ ...rest, metadata: { name: 'offsite', annotations } });
  expect(doctor(world)).toContain('no class says so');
  await world.save('newer');
  await world.remove('volumesnapshots', 'newer');
  await world.advanceSeconds(65);
  expect(await ids(world)).toHaveLength(4);
  await resume(world, 'offsite');
  expect(await ids(world)).toHaveLength(3);
});

test('a namespace that waits for a deletion names the two writers', async () => {
  const world = await new SnapshotWorld().open();
  await world.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } });
  await world.create(storageClass('now', { volumeBindingMode: 'Immediate' }));
  const metadata = { namespace: 'shop', name: 'data', annotations: SCHEDULE };
  await world.create({ ...claim('data', '1Gi', { storageClassName: 'now' }), metadata });
  await world.advanceSeconds(65);
  await world.patch(CLASSES, 'offsite', { metadata: { annotations: { 'troupe.dev/two-writers': 'now' } } });
  await world.remove('namespaces', 'shop');
  await world.advanceSeconds(30);
  expect((await world.troupe('why namespace/shop')).text).toContain('has two writers');
});

test.each(['is deleted', 'gets another repository', 'is deleted and created again'])(
  'deletions go on waiting if the class with the annotation %s, and say why',
  async (change) => {
    const world = await new SnapshotWorld().open();
    for (const name of ['held', 'later', 'last']) await world.save(name);
    await takeOnClone(world);
    await world.remove('volumesnapshots', 'held');
    await world.advanceSeconds(5);
    expect((await world.troupe('why volumesnapshot/held')).text).toContain('has two writers');
    const create = (name: string) =>
      world.create(snapshotClass(name, { driver: PROVISIONER, parameters: PARAMETERS }));
    if (change.startsWith('is deleted')) await world.remove(CLASSES, 'offsite');
    else await world.patch(CLASSES, 'offsite', { parameters: { repository: '/other' } });
    if (change.endsWith('again')) await create('new');
    await world.remove('volumesnapshots', 'later');
    await world.advanceSeconds(130);
    expect(await ids(world)).toHaveLength(4);
    if (!change.endsWith('again')) await create('new');
    await world.advanceSeconds(65);
    expect(await ids(world)).toHaveLength(4);
    if (!change.startsWith('is deleted')) await world.remove(CLASSES, 'offsite');
    await world.patch(CLASSES, 'new', { metadata: { annotations: { 'troupe.dev/two-writers': null } } });
    await world.advanceSeconds(65);
    expect(await ids(world)).toHaveLength(2);
    await world.remove(CLASSES, 'new');
    await world.remove('volumesnapshots', 'last');
    await world.advanceSeconds(5);
    expect(await ids(world)).toHaveLength(1);
  },
);

test('a restore keeps the report of two writers, although its backup has no class for the repository', async () => {
  const world = await new SnapshotWorld().open();
  await world.save('held');
  await takeOnClone(world);
  await world.remove(CLASSES, 'offsite');
  const backup = storeOf(world);
  expect(unmarkedTwins(withTwoWritersOf(backup, backup, 0))).toEqual([]);
  await world.remove('volumesnapshots', 'held');
  await world.advanceSeconds(5);
  expect(unmarkedTwins(withTwoWritersOf(storeOf(world), backup, 0))).toEqual(['/backups']);
});
