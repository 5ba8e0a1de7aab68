// Snapshots of local-path volumes on simulated nodes: their parameters, their schedule, and `troupe volume restore`.
import '../../../cli/commands/annotate.ts';
import '../../../cli/commands/get.ts';
import '../../../cli/commands/volume.ts';
import '../../../cli/commands/why.ts';
import { StorageRequestHandler } from '../../../actors/node/agent/storage/request-handler.ts';
import { checkRepositorySecret } from '../../../actors/node/ports/snapshot-rules.ts';
import { VolumeProblem } from '../../../actors/node/ports/volumes.ts';
import { decodeRecord, encodeRecord } from '../../../actors/runtime/index.ts';
import { offerToRemoveNodes } from '../../../cli/up/lost-nodes.ts';
import { MemoryStorage } from '../../../drivers/storage/memory.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { LOCAL_PATH, RELEASED_FOR_RESTORE } from '../../../schemas/volume/local-path.ts';
import { backendOf, formatHandle, parseHandle, resticParameters } from '../../../schemas/volume/restic.ts';
import { CLAIM, PARAMETERS, SECRET, SnapshotWorld } from '../../support/snapshot-world.ts';
import { claim, StorageWorld, snapshot, snapshotClass } from '../../support/storage-world.ts';

const SCHEDULE = 'troupe.dev/snapshot-schedule';
const KEEP = 'troupe.dev/snapshot-keep';
const itemsOf = async (world: StorageWorld, plural: string): Promise<any[]> => [
  ...(await world.clock.until(world.api.list(plural))).items,
];
const annotate = (world: StorageWorld, annotations: object) =>
  world.patch('persistentvolumeclaims', CLAIM, { metadata: { annotations } });

describe('parameters', () => {
  test.each([
    [{ repository: 'backups' }, 'parameters.repository: must be'],
    [{ repository: 'rclone:remote:path' }, 'parameters.repository: must be'],
    [{ repository: 's3:https://key:hunter2@host/bucket' }, /^(?!.*hunter2).*without a password$/],
    [{ repository: 'sftp://me:hunter2@host/path' }, /^(?!.*hunter2).*without a password$/],
    [{ secret: 'restic' }, 'NAMESPACE/NAME'],
    [{ maxPause: '0' }, 'parameters.maxPause'],
    [{ maxPause: '1h' }, 'parameters.maxPause'],
    [{ copyDirectory: 'scratch' }, 'must be an absolute path'],
    [{ password: 'p' }, 'parameters.password: unknown parameter'],
  ])('rejects %j', (more, message) => {
    expect(() => resticParameters({ ...PARAMETERS, ...more })).toThrow(message);
  });

  test('S3 needs its credentials in the Secret', () => {
    expect(() =>
      checkRepositorySecret('s3:https://host/bucket', { RESTIC_PASSWORD: 'p', AWS_ACCESS_KEY_ID: ' ' }),
    ).toThrow('lacks AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY');
  });

  test('an accepted repository survives in a handle, and gives ssh only plain words', () => {
    const random = seededRandom('repositories');
    const pick = (text: string | string[]) => text[Math.floor(random.next() * text.length)]!;
    let accepted = 0;
    for (let round = 0; round < 500; round += 1) {
      const form = pick([
        'sftp:me@host:path',
        'sftp://me@[::1]:22//path',
        's3:https://host/bucket',
        '/mnt/a',
      ]);
      const repository = [...form].map((one) => (random.next() < 0.08 ? pick(' -,"#@:\na') : one)).join('');
      let words: string[];
      try {
        words = Object.values(backendOf(repository));
      } catch {
        continue;
      }
      accepted += 1;
      expect(words.filter((word) => !/^[\w:][\w.:-]*$/.test(word))).toEqual([]);
      expect(parseHandle(formatHandle(repository, '0123abcd'))).toEqual({ repository, selector: '0123abcd' });
    }
    expect(accepted).toBeGreaterThan(100);
  });

  test('the API rejects an invalid schedule', async () => {
    const world = new StorageWorld();
    await world.host('h1');
    const cases = [
      [SCHEDULE, 'hourly'],
      [SCHEDULE, '0 0 30 2 *'],
      [SCHEDULE, '@every 5s'],
      [SCHEDULE, 'TZ=UTC @daily'],
      [KEEP, '0'],
      [`${KEEP}-weekly`, '-1'],
      [KEEP, '1e2'],
    ];
    for (const [key, value] of cases) {
      const metadata = { name: 'data', annotations: { [key!]: value! } };
      await expect(world.create({ ...claim('data', '1Gi'), metadata })).rejects.toThrow(
        `metadata.annotations[${key}]: Invalid value: "${value}"`,
      );
    }
  });
});

test('[long] a schedule keeps its number of good snapshots through failures and a change of host', async () => {
  const world = await new SnapshotWorld().open({ [SCHEDULE]: '@every 1m', [KEEP]: '2' });
  const scheduled = async () =>
    (await itemsOf(world, 'volumesnapshots')).filter(({ metadata }) => metadata.name !== 'manual');
  const readiness = async () => (await scheduled()).map(({ status }) => status.readyToUse);
  expect(world.gauges()).toEqual({ overdue_seconds: 0 });
  await world.save('manual');
  await world.advanceSeconds(185);
  const good = await scheduled();
  expect(await readiness()).toEqual([true, true]);
  expect(Date.parse(good[1].status.creationTime) - Date.parse(good[0].status.creationTime)).toBe(60_000);
  const { age_seconds: age } = world.gauges();
  expect(age).toBeLessThan(15);

  await world.remove('secrets', 'restic');
  await world.advanceSeconds(180);
  const failed = { status: { error: { message: 'secret "default/restic" not found' } } };
  expect(await scheduled()).toMatchObject([...good, failed]);
  expect(world.gauges().age_seconds).toBeCloseTo(age! + 180, -1);
  expect(world.gauges().overdue_seconds).toBeCloseTo(age! + 120, -1);

  await world.create(SECRET);
  await world.host('h2');
  await world.clock.until(world.firstHost.stop());
  await world.advanceSeconds(120);
  expect(await readiness()).toEqual([true, true]);
  expect(await world.read('volumesnapshots', good[1].metadata.name)).toBeUndefined();

  await world.remove('statefulsets', 'db');
  await world.remove('persistentvolumeclaims', CLAIM);
  await world.advanceSeconds(70);
  expect(await itemsOf(world, 'persistentvolumeclaims')).toEqual([]);
  expect(await itemsOf(world, 'volumesnapshotcontents')).toHaveLength(3);
});

test('[long] a snapshot that fails after its pause does not pause the pods again for ten minutes', async () => {
  const world = await new SnapshotWorld().open();
  const attempts = jest
    .spyOn(MemoryStorage.prototype, 'snapshot')
    .mockImplementationOnce(async (_request, pausePods) => {
      await pausePods!(1_000, async () => {});
      throw new VolumeProblem('the upload failed');
    });
  await world.save('first');
  await world.advanceSeconds(590);
  expect((await world.read('volumesnapshots', 'first')).status.error.message).toBe('the upload failed');
  expect(attempts).toHaveBeenCalledTimes(1);
  await world.advanceSeconds(320);
  expect((await world.read('volumesnapshots', 'first')).status.readyToUse).toBe(true);
});

test('an abandoned operation keeps its place on the node only while it runs', async () => {
  const { clock } = new StorageWorld();
  const driver = { unsnapshot: () => clock.sleep(1_000) };
  const limits = { maxStorageOperations: 1, storageReplyMs: 100 };
  const handler = new StorageRequestHandler({ clock, limits, storage: { driver } } as any);
  const ask = (name: string) =>
    clock.until(handler.handle('unsnapshot', { name, driver: LOCAL_PATH, handle: name })!);
  expect(await ask('a')).toEqual({ done: false });
  await expect(ask('b')).rejects.toThrow('already in progress');
  await clock.until(clock.sleep(2_000));
  expect(await ask('b')).toEqual({ done: false });
});

test('troupe volume restore --yes keeps a volume that returns while the repository is read', async () => {
  const world = await new SnapshotWorld().open();
  await world.save('monday');
  await world.write('unsaved');
  jest.spyOn(MemoryStorage.prototype, 'isMissing').mockReturnValueOnce(true);
  const text = expect.stringContaining('is no longer lost');
  expect(await world.troupe('volume restore --yes')).toEqual({ code: 1, text });
  expect(await world.database()).toBe('Running on n1: unsaved');
});

describe('[long] troupe volume restore', () => {
  let world: SnapshotWorld;
  let oldVolume: string;
  beforeEach(async () => {
    world = await new SnapshotWorld().open();
    oldVolume = (await world.claim(CLAIM)).spec!.volumeName!;
    await world.save('monday');
    await world.save('tuesday');
    await world.write('unsaved');
    await world.startNode('n2');
  });

  async function restore(): Promise<string> {
    expect(await world.troupe('volume restore --yes')).toEqual({
      code: 0,
      text: expect.stringContaining('is being restored'),
    });
    await world.advanceSeconds(10);
    return world.database();
  }

  test('shows the age, asks, and moves the claim to another node each time that one is lost', async () => {
    expect(await world.troupe('volume restore --node n1 --yes')).toEqual({
      code: 1,
      text: expect.stringContaining('no claim has lost'),
    });
    await expect(annotate(world, { 'troupe.dev/restore-from': 'monday' })).rejects.toThrow(
      'the claim is bound',
    );
    await world.loseNode('n1');
    expect((await world.troupe('why statefulset/db')).text).toMatch(
      /on node n1, which is not ready.*"troupe volume restore --node n1"/,
    );
    const row = /^default\/data-db-0 +n1 is not ready +tuesday +[56]\ds +db-0$/m;
    expect(await world.troupe('volume restore --dry-run')).toEqual({
      code: 0,
      text: expect.stringMatching(row),
    });
    expect((await world.troupe('volume restore')).text).toContain('pass --yes');
    expect((await world.troupe('volume restore', () => 'n')).text).toContain('nothing was restored');
    expect(await world.stateOf(CLAIM)).toBe(`Bound ${oldVolume}`);
    expect((await world.troupe('volume restore --node n1', () => 'y')).code).toBe(0);
    await world.advanceSeconds(10);
    expect(await world.database()).toBe('Running on n2: tuesday');
    expect((await world.troupe('get pvc -A')).text).toMatch(/data-db-0 +Bound/);

    await world.remove('volumesnapshots', 'monday');
    await world.save('wednesday');
    expect(await itemsOf(world, 'volumesnapshotcontents')).toHaveLength(2);
    await world.startNode('n1');
    await world.loseNode('n2');
    expect(await restore()).toBe('Running on n1: wednesday');
    const { spec, status } = await world.volume(oldVolume);
    expect(status!.phase).toBe('Released');
    expect(world.nodes.get('n1')!.machine.volumes.tree.sizeBytes(spec!.local!.path)).toBe('unsaved'.length);
  });

  test('finds a snapshot that the cluster does not know, after the Node was deleted', async () => {
    const { status } = await world.read('volumesnapshots', 'tuesday');
    await world.patch('volumesnapshotcontents', status.boundVolumeSnapshotContentName, {
      spec: { deletionPolicy: 'Retain' },
    });
    await world.remove('volumesnapshots', 'tuesday');
    await world.loseNode('n1');
    await world.remove('nodes', 'n1');
    await world.advanceSeconds(60);
    expect((await world.troupe('why db-0')).text).toMatch(
      /on node n1, which no longer exists.*troupe volume restore/,
    );
    expect(await restore()).toBe('Running on n2: tuesday');
  });

  test('restores a claim whose node is ready but lacks the directory', async () => {
    world.nodes.get('n1')!.machine.volumes.tree.remove((await world.volume(oldVolume)).spec!.local!.path);
    expect(await restore()).toMatch(/^Running on n.: tuesday$/);
  });

  test('continues after an interruption', async () => {
    await world.loseNode('n1');
    await world.patch('persistentvolumes', oldVolume, {
      spec: { persistentVolumeReclaimPolicy: 'Retain', claimRef: { uid: RELEASED_FOR_RESTORE } },
    });
    expect((await world.troupe(`why pvc/${CLAIM}`)).text).toContain('its restore was interrupted');
    expect(await restore()).toBe('Running on n2: tuesday');
  });

  test('changes nothing if the repository cannot be read', async () => {
    await world.loseNode('n1');
    await world.remove('secrets', 'restic');
    const text = expect.stringMatching(/secret "default\/restic" not found.*unchanged: default\/data-db-0/s);
    expect(await world.troupe('volume restore --yes')).toEqual({ code: 1, text });
    expect(await world.stateOf(CLAIM)).toBe(`Bound ${oldVolume}`);
  });

  test('--yes accepts a second repository that is empty, but not one that cannot be read', async () => {
    const parameters = { repository: '/second', secret: 'default/second' };
    await world.create(snapshotClass('second', { driver: LOCAL_PATH, parameters }));
    await world.loseNode('n1');
    const text = expect.stringContaining('nothing was restored: a repository that cannot be read');
    expect(await world.troupe('volume restore --yes')).toEqual({ code: 1, text });
    expect((await world.troupe('volume restore', () => 'n')).text).toMatch(/may have a newer.*Continue/s);
    expect(await world.stateOf(CLAIM)).toBe(`Bound ${oldVolume}`);
    await world.create({ ...SECRET, metadata: { name: 'second' } });
    expect(await restore()).toBe('Running on n2: tuesday');
  });

  test('a restored cluster only reads the repository, until the advised command is run', async () => {
    const key = 'volumesnapshotclasses._.offsite';
    const value = encodeRecord(world.firstHost.kernel.view.get(key)!.record);
    const session: any = { io: { env: { HOME: '/nonexistent' } }, clock: world.clock };
    const saved: any = { cluster: 'dev', revision: 1, records: [{ key, value, revision: 1 }] };
    const { backup, summary } = await offerToRemoveNodes(session, saved, {});
    const { annotations } = decodeRecord(backup.records[0]!.value, key).object.metadata;
    await world.patch('volumesnapshotclasses', 'offsite', { metadata: { annotations } });
    await world.loseNode('n1');
    expect(await restore()).toBe('Running on n2: tuesday');

    const takes = jest.spyOn(MemoryStorage.prototype, 'snapshot').mockClear();
    const removals = jest.spyOn(MemoryStorage.prototype, 'unsnapshot').mockClear();
    await annotate(world, { [SCHEDULE]: '@every 1m', [KEEP]: '1' });
    await world.remove('volumesnapshots', 'monday');
    await world.save('trial');
    await world.advanceSeconds(70);
    expect([takes.mock.calls, removals.mock.calls]).toEqual([[], []]);
    expect((await world.troupe('why volumesnapshot/trial')).text).toContain('read-only');
    expect((await world.troupe('delete volumesnapshotclasses --all')).text).toContain(
      'keeps its repository read-only',
    );

    expect((await world.troupe(summary.at(-1)!.replace('  troupe ', ''))).code).toBe(0);
    await world.advanceSeconds(130);
    expect((await world.read('volumesnapshots', 'trial')).status.readyToUse).toBe(true);
    expect(await world.read('volumesnapshots', 'monday')).toBeUndefined();
  });

  test('a claim whose restore fails gets no empty volume, and accepts another snapshot', async () => {
    await world.loseNode('n1');
    await world.troupe('volume restore', () => world.api.delete('secrets', 'restic').then(() => 'y'));
    await world.advanceSeconds(10);
    expect(await world.stateOf(CLAIM)).toBe('Pending ');
    expect(String(await world.eventsOf(CLAIM))).toContain('secret "default/restic" not found');
    await annotate(world, { 'troupe.dev/restore-from': 'monday' });
    await world.create(SECRET);
    await world.advanceSeconds(60);
    expect(await world.database()).toBe('Running on n2: monday');
  });

  test('a node that returns does not finish a snapshot of the replaced volume', async () => {
    await world.clock.until(world.nodes.get('n1')!.agent.stop({ leavePods: true }));
    await world.create(snapshot('late', CLAIM));
    await world.advanceSeconds(55);
    expect(await restore()).toBe('Running on n2: tuesday');
    await world.startNode('n1');
    await world.advanceSeconds(70);
    expect((await world.troupe('why volumesnapshot/late')).text).toContain(
      'the claim was restored to another volume',
    );
  });
});
