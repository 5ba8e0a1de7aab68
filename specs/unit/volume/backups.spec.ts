// Scheduled snapshots as backups: their retention, what they outlive, their catalogue, and a damaged repository.

import { StorageRequestHandler } from '../../../actors/node/agent/storage/request-handler.ts';
import { MemoryStorage } from '../../../actors/node/drivers/storage/memory.ts';
import {
  damageSnapshot,
  MemorySnapshots,
  shareRepositories,
} from '../../../actors/node/drivers/storage/memory-snapshots.ts';
import { MemoryTree } from '../../../actors/node/drivers/volumes/memory-tree.ts';
import { answerForHandle, pauseNothing } from '../../../actors/node/ports/snapshot-rules.ts';
import { VolumeProblem } from '../../../actors/node/ports/volumes.ts';
import { expiredOf } from '../../../actors/volume/claim/snapshot-retention.ts';
import { recoveryChecks } from '../../../cli/doctor/recovery-checks.ts';
import { listRepository } from '../../../cli/volumes/repository-listing.ts';
import { encode } from '../../../messaging/envelope.ts';
import { resticParameters } from '../../../schemas/volume/restic.ts';
import { originOf, originTags } from '../../../schemas/volume/snapshot-tags.ts';
import { PROVISIONER } from '../../support/fake-storage.ts';
import { CLAIM, PARAMETERS, SnapshotWorld } from '../../support/snapshot-world.ts';
import { claim, snapshotClass, storageClass } from '../../support/storage-world.ts';

const CLASSES = 'volumesnapshotclasses';
const SCHEDULE = { 'troupe.dev/snapshot-schedule': '@every 1m', 'troupe.dev/snapshot-keep': '2' };
const PROTECTED = {
  metadata: { annotations: { 'troupe.dev/rotate-scheduled': 'true' } },
  deletionPolicy: 'Retain',
};

function list({ clock, api }: SnapshotWorld) {
  const session: any = { clock, io: {}, client: async () => api };
  return clock.until(listRepository(session, resticParameters(PARAMETERS)));
}
const ids = async (world: SnapshotWorld) => (await list(world)).snapshots.map(({ id }) => id);
const health = (world: SnapshotWorld) => world.gauges('troupe_volume_repository_');
const checkNow = (world: SnapshotWorld) =>
  world.patch(CLASSES, 'offsite', { metadata: { annotations: { 'troupe.dev/checked-at': null } } });

async function loseNewestData(world: SnapshotWorld): Promise<() => void> {
  const { handle } = (await list(world)).snapshots[0]!;
  return damageSnapshot(world.nodes.get('n1')!.machine.volumes.tree, handle, 'data');
}

test('hourly snapshots that rotate one by one leave the last of each day, week and month', () => {
  let kept: number[] = [];
  for (let now = Date.parse('2026-10-01'); now <= Date.parse('2027-01-06T05:00Z'); now += 3_600_000) {
    kept.unshift(now);
    const expired = expiredOf(kept, (ms) => ms, { keep: 2, daily: 2, weekly: 3, monthly: 3 });
    kept = kept.filter((ms) => !expired.includes(ms));
  }
  expect(kept.map((ms) => new Date(ms).toISOString().slice(5, 13)).join(' ')).toBe(
    '01-06T05 01-06T04 01-05T23 01-03T23 12-31T23 12-27T23 11-30T23',
  );
});

test('the tags of a claim with large annotations keep its schedule, and a foreign tag gives no manifest', () => {
  const manifest = {
    ...claim('b', '1Gi'),
    metadata: { name: 'b', annotations: { ...SCHEDULE, note: 'x'.repeat(200_000) } },
  };
  expect(originOf(['claim=a/b', ...originTags({ manifest })]).manifest!.metadata.annotations).toEqual(
    SCHEDULE,
  );
  expect(originOf(['claim=a/b', 'claim-manifest=x']).manifest).toBeUndefined();
});

test('a listing that exceeds the size of an object has every snapshot once', async () => {
  const world = await new SnapshotWorld().open();
  const snapshots = Array.from({ length: 300 }, (_, at) => ({
    id: `a${at}`,
    takenAt: -at,
    tags: ['x'.repeat(1_000)],
  }));
  const pages = jest
    .spyOn(MemoryStorage.prototype, 'snapshot')
    .mockImplementation(async ({ source }: any) =>
      answerForHandle('/backups', { snapshots, unreadable: [] }, source.snapshotHandle.split('#')[1]),
    );
  expect((await list(world)).snapshots.map(({ id }) => id)).toEqual(snapshots.map(({ id }) => id));
  expect(pages).toHaveBeenCalledTimes(3);
  pages.mockRestore();
});

test('a snapshot is verified if damage is found during its upload', async () => {
  const { clock } = new SnapshotWorld();
  const snapshot = async ({ verifies }: any) =>
    verifies ? { done: true, isVerified: true } : clock.sleep(150).then(() => ({ done: true }));
  const limits = { maxStorageOperations: 1, storageReplyMs: 100 };
  const handler = new StorageRequestHandler({ clock, limits, storage: { driver: { snapshot } } } as any);
  const request = { name: 's', driver: 'd', source: { volumeHandle: 'v' }, parameters: {} };
  const ask = (verifies: boolean) => clock.until(handler.handle('snapshot', { ...request, verifies })!);
  expect([await ask(false), await ask(true)]).toEqual([{ done: false }, { done: true, isVerified: true }]);
});

test('a copy that nearly fills its room gets an Event and a gauge', async () => {
  const world = await new SnapshotWorld().open();
  jest.spyOn(MemoryStorage.prototype, 'snapshot').mockResolvedValueOnce({
    done: true,
    handle: '/backups#0123abcd',
    isReady: true,
    takenAt: world.clock.now(),
    copyPercent: 80,
  });
  await world.save('large');
  const { status } = await world.read('volumesnapshots', 'large');
  expect(String(await world.eventsOf(status.boundVolumeSnapshotContentName))).toMatch(
    /took 80%.*copyDirectory/,
  );
  expect(world.gauges().copy_ratio).toBe(0.8);
});

test.each([
  [{ deletionPolicy: 'Delete' }, 2, 'would erase'],
  [{ deletionPolicy: 'Retain' }, 3, 'is never deleted'],
  [PROTECTED, 2, undefined],
])(
  '[long] with %j, %i of three snapshots stay, and the warning is "%s"',
  async (settings, count, warning) => {
    const world = await new SnapshotWorld().open();
    await world.patch(CLASSES, 'offsite', settings);
    const warnings = jest.spyOn(world.api.raw.requester, 'onWarning');
    await world.patch('persistentvolumeclaims', CLAIM, { metadata: { annotations: SCHEDULE } });
    await world.advanceSeconds(185);
    expect((await list(world)).snapshots).toHaveLength(count);
    for (const output of [String(warnings.mock.calls), String(await world.eventsOf(CLAIM))])
      expect(/would erase|is never deleted/.exec(output)?.[0]).toBe(warning);
  },
);

test('[long] snapshots outlive their namespace, describe their claim, and are not rotated by its successor', async () => {
  const world = await new SnapshotWorld().open();
  await world.patch(CLASSES, 'offsite', PROTECTED);
  await world.create(storageClass('now', { volumeBindingMode: 'Immediate' }));
  const install = async (manifest: any) => {
    await world.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } });
    await world.create(manifest);
    await world.advanceSeconds(185);
    return list(world);
  };
  const metadata = { namespace: 'shop', name: 'data', labels: { app: 'shop' }, annotations: SCHEDULE };
  const manifest = {
    ...claim('data', '1Gi', { storageClassName: 'now', volumeMode: 'Filesystem' }),
    metadata,
  };
  const { snapshots, clusterUid } = await install(manifest);
  expect(snapshots.map((one) => [one.cluster, one.manifest])).toEqual(
    Array(2).fill([{ name: world.cluster, uid: clusterUid }, manifest]),
  );
  await world.remove('namespaces', 'shop');
  await world.advanceSeconds(30);
  expect((await install(snapshots[0]!.manifest)).snapshots.slice(2)).toEqual(snapshots);
});

test('[long] after a failed prune, nothing rotates and only verified snapshots are good, until the repair', async () => {
  const world = await new SnapshotWorld().open(SCHEDULE);
  await world.save('manual');
  await world.advanceSeconds(125);
  const repair = await loseNewestData(world);
  await world.remove('volumesnapshots', 'manual');
  await world.advanceSeconds(65);
  const statuses = async () =>
    (await world.clock.until(world.api.list('volumesnapshots'))).items.map(({ status }: any) => [
      status.readyToUse,
      status.error?.message,
    ]);
  const doubtful = [true, expect.stringMatching(/may be incomplete.*rebuild-index/)];
  const good = [true, undefined];
  expect(await statuses()).toEqual([
    doubtful,
    doubtful,
    [false, expect.stringContaining('cannot be read back')],
  ]);
  expect(health(world)).toEqual({ damaged: 1, check_failed: 0 });
  expect(world.gauges().age_seconds).toBeUndefined();
  expect((await list(world)).damage).toContain('a pack does not exist');

  await world.write('other data');
  await world.advanceSeconds(120);
  expect(await statuses()).toEqual([doubtful, doubtful, good, good]);
  repair();
  await world.advanceSeconds(480);
  expect(await statuses()).toEqual([good, good]);
  expect(health(world)).toEqual({ damaged: 0, check_failed: 0 });
});

test('[long] the daily check finds damage, and a check without a result does not clear it', async () => {
  const world = await new SnapshotWorld().open();
  await world.save('manual');
  await loseNewestData(world);
  const annotations = {
    'troupe.dev/checked-at': new Date(world.clock.now() - 86_400_000 + 90_000).toISOString(),
  };
  await world.patch(CLASSES, 'offsite', { metadata: { annotations } });
  await world.advanceSeconds(80);
  expect(health(world)).toEqual({ damaged: 0, check_failed: 0 });
  await world.advanceSeconds(15);
  expect(String(await world.eventsOf('offsite'))).toContain('needs repair');
  await world.remove('secrets', 'restic');
  await checkNow(world);
  await world.advanceSeconds(2);
  expect(health(world)).toEqual({ damaged: 1, check_failed: 1 });
});

describe('[long] a host that has started', () => {
  const SLOW = { 'troupe.dev/snapshot-schedule': '@every 5m', 'troupe.dev/snapshot-keep': '2' };
  const LOWER = { 'troupe.dev/snapshot-keep': '1' };

  test.each([
    ['a lower retention', LOWER, 1, false],
    ['a shorter interval', { 'troupe.dev/snapshot-schedule': '@every 1m' }, 2, false],
    ['a lower retention after an upgrade from 0.9', LOWER, 1, true],
  ])(
    'keeps earlier snapshots despite %s, until an original must have taken one',
    async (_title, annotations, kept, isUpgrade) => {
      const world = await new SnapshotWorld().open(SLOW);
      await world.advanceSeconds(610);
      const { snapshots } = await list(world);
      expect(snapshots).toHaveLength(2);
      for (const { name } of isUpgrade ? snapshots : [])
        await world.patch('volumesnapshots', name!, { metadata: { annotations: null } });
      await world.clock.until(world.firstHost.stop());
      await world.host('h2');
      await world.advanceSeconds(10);
      await world.patch('persistentvolumeclaims', CLAIM, { metadata: { annotations } });
      await world.advanceSeconds(70);
      expect(String(await world.eventsOf(CLAIM))).toContain('earlier snapshots stay until');
      await world.advanceSeconds(470);
      expect(await ids(world)).toEqual(expect.arrayContaining(snapshots.map(({ id }) => id)));
      await world.advanceSeconds(60);
      expect(await ids(world)).toHaveLength(kept);
    },
  );

  test('ends a hold in time, although it starts again and again', async () => {
    const world = await new SnapshotWorld().open(SLOW);
    await world.advanceSeconds(610);
    const earlier = await ids(world);
    let host = world.firstHost;
    for (let start = 0; start < 4; start += 1) {
      await world.clock.until(host.stop());
      host = await world.host(`h${start + 2}`);
      const annotations = { 'troupe.dev/snapshot-schedule': '@every 1m' };
      await world.patch('persistentvolumeclaims', CLAIM, { metadata: { annotations } });
      await world.advanceSeconds(250);
    }
    expect((await ids(world)).filter((id) => earlier.includes(id))).toEqual([]);
    expect(await ids(world)).toHaveLength(2);
  });

  test('applies a lower retention in the end, although no new snapshot succeeds', async () => {
    const world = await new SnapshotWorld().open(SLOW);
    await world.advanceSeconds(610);
    const full = jest
      .spyOn(MemorySnapshots.prototype, 'take')
      .mockRejectedValue(new VolumeProblem('no space left'));
    await world.clock.until(world.firstHost.stop());
    await world.host('h2');
    await world.patch('persistentvolumeclaims', CLAIM, { metadata: { annotations: LOWER } });
    await world.advanceSeconds(610);
    full.mockRestore();
    expect(await ids(world)).toHaveLength(1);
  });
});

async function takeOnClone(world: SnapshotWorld): Promise<void> {
  const volume = (await world.claim(CLAIM)).spec!.volumeName!;
  const clone = new MemoryTree();
  shareRepositories(clone, world);
  clone.put(`/${volume}`, world.nodes.get('n1')!.machine.volumes.tree.lstat('/etc/machine-id')!);
  const request = {
    name: 'clone',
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

test('[long] a deletion finds a clone before the next snapshot does, and waits until the annotation is removed', async () => {
  const world = await new SnapshotWorld().open();
  await world.save('manual');
  await takeOnClone(world);
  await world.remove('volumesnapshots', 'manual');
  await world.advanceSeconds(120);
  expect(await ids(world)).toHaveLength(2);
  await world.patch(CLASSES, 'offsite', { metadata: { annotations: { 'troupe.dev/two-writers': null } } });
  await world.advanceSeconds(305);
  expect(await ids(world)).toHaveLength(1);
});

test("[long] after a clone's snapshot of the same volume nothing is deleted, until the annotation is removed", async () => {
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
  const value = encode({ object: await world.read(CLASSES, 'offsite'), actor: {} });
  const records = [{ key: `${CLASSES}._.offsite`, value, revision: 1 }];
  expect(JSON.stringify(recoveryChecks({ records }, ''))).toContain(
    'troupe annotate volumesnapshotclass offsite troupe.dev/two-writers-',
  );
  await world.patch(CLASSES, 'offsite', { metadata: { annotations: { 'troupe.dev/two-writers': null } } });
  await world.advanceSeconds(125);
  // The clone's snapshot has no object here, so it stays.
  expect((await list(world)).snapshots).toHaveLength(3);
});

describe.each(['is not ready', 'is deleted', 'was deleted before a start'])(
  "[long] if the volume's node %s",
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
])("[long] a restored cluster whose volume's node %s", (_title, isReplaced) => {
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

test("[long] a new machine with the name of a lost node deletes that node's snapshots", async () => {
  const world = await new SnapshotWorld().open();
  await world.save('manual');
  await world.loseNode('n1');
  await replaceFirstNode(world);
  await world.remove('volumesnapshots', 'manual');
  await world.advanceSeconds(5);
  expect(await ids(world)).toEqual([]);
});

test("[long] a lost node's snapshots go to a node that is older than they are, and to a newer one if that fails", async () => {
  const world = await new SnapshotWorld().open();
  await world.startNode('n2');
  const names = ['a', 'b', 'c', 'd'];
  for (const name of names) await world.save(name);
  for (const node of ['n3', 'n4']) await world.startNode(node);
  await world.loseNode('n1');
  const { remove } = MemorySnapshots.prototype;
  const removals = jest.spyOn(MemorySnapshots.prototype, 'remove').mockImplementation(function (
    this: any,
    request,
  ) {
    if (this.tree === world.nodes.get('n2')!.machine.volumes.tree) throw new VolumeProblem('no route');
    return remove.call(this, request);
  });
  for (const name of names) await world.remove('volumesnapshots', name);
  await world.advanceSeconds(120);
  expect(await ids(world)).toHaveLength(4);
  await world.advanceSeconds(900);
  removals.mockRestore();
  expect(await ids(world)).toEqual([]);
});

test('[long] a namespace that waits for a deletion names the two writers', async () => {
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
  '[long] deletions go on waiting if the class with the annotation %s, and say why',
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
