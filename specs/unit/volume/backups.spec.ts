// Scheduled snapshots as backups: their retention, what they outlive, their catalogue, and a damaged repository.

import { StorageRequestHandler } from '../../../actors/node/agent/storage/request-handler.ts';
import { answerForHandle } from '../../../actors/node/ports/snapshot-rules.ts';
import { expiredOf } from '../../../actors/volume/claim/snapshot-retention.ts';
import { MemoryStorage } from '../../../drivers/storage/memory.ts';
import { damageSnapshot } from '../../../drivers/storage/memory-snapshots.ts';
import { originOf, originTags } from '../../../schemas/volume/snapshot-tags.ts';
import { CLASSES, ids, list, SCHEDULE } from '../../support/snapshot-backups.ts';
import { CLAIM, SnapshotWorld } from '../../support/snapshot-world.ts';
import { claim, storageClass } from '../../support/storage-world.ts';

const PROTECTED = {
  metadata: { annotations: { 'troupe.dev/rotate-scheduled': 'true' } },
  deletionPolicy: 'Retain',
};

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

test.each([
  ['a lower retention', { 'troupe.dev/snapshot-keep': '1' }, 1],
  ['a shorter interval', { 'troupe.dev/snapshot-schedule': '@every 1m' }, 2],
])('[long] after %s, earlier snapshots stay until their expiry', async (_title, annotations, kept) => {
  const world = await new SnapshotWorld().open({ ...SCHEDULE, 'troupe.dev/snapshot-schedule': '@every 5m' });
  await world.advanceSeconds(610);
  const earlier = await ids(world);
  const left = async () => (await ids(world)).filter((id) => earlier.includes(id)).length;
  await world.patch('persistentvolumeclaims', CLAIM, { metadata: { annotations } });
  await world.advanceSeconds(270);
  expect(await left()).toBe(2);
  await world.advanceSeconds(300);
  expect(await left()).toBe(1);
  await world.advanceSeconds(30);
  expect([await left(), (await ids(world)).length]).toEqual([0, kept]);
});

test('[long] no snapshot is deleted while its class has the annotation two-writers', async () => {
  const world = await new SnapshotWorld().open(SCHEDULE);
  const annotate = (value: string | null) =>
    world.patch(CLASSES, 'offsite', { metadata: { annotations: { 'troupe.dev/two-writers': value } } });
  await world.save('manual');
  await annotate('now');
  await world.remove('volumesnapshots', 'manual');
  await world.advanceSeconds(245);
  expect(await ids(world)).toHaveLength(5);
  expect(String(await world.eventsOf(CLAIM))).toContain('two writers');
  expect((await world.troupe('why volumesnapshot/manual')).text).toContain('two writers');
  await annotate(null);
  await world.advanceSeconds(70);
  expect(await ids(world)).toHaveLength(2);
});
