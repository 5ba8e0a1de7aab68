// Which data `troupe volume restore` chooses or refuses, and what `troupe volume snapshots` lists.
import '../../../cli/commands/get.ts';
import '../../../cli/commands/volume.ts';
import { pauseNothing } from '../../../actors/node/ports/snapshot-rules.ts';
import { VolumeProblem } from '../../../actors/node/ports/volumes.ts';
import { MemoryStorage } from '../../../drivers/storage/memory.ts';
import {
  damageSnapshot,
  MemorySnapshots,
  shareRepositories,
} from '../../../drivers/storage/memory-snapshots.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { timestamp } from '../../../schemas/time.ts';
import { CLAIM, SnapshotWorld } from '../../support/snapshot-world.ts';
import { claim, snapshot, storageClass } from '../../support/storage-world.ts';

jest.setTimeout(120_000);
const LATER = '--at 2100-01-01T00:00:00Z';
let world: SnapshotWorld;

beforeEach(async () => {
  world = await new SnapshotWorld().open();
  await world.patch('volumesnapshotclasses', 'offsite', { deletionPolicy: 'Retain' });
  await world.save('monday');
  await world.save('tuesday');
  await world.write('unsaved');
});
afterEach(() => jest.restoreAllMocks());

const volumeName = async () => (await world.claim(CLAIM)).spec!.volumeName!;
const listed = async (line = 'volume snapshots') =>
  (await world.troupe(line)).text
    .trim()
    .split('\n')
    .slice(1)
    .map((row) => row.split(/ +/));

/** Resolves to the text that the pod has afterwards. */
async function restore(args = '', on = world): Promise<string> {
  expect(await on.troupe(`volume restore --yes ${args}`.trim())).toEqual({
    code: 0,
    text: expect.any(String),
  });
  await on.advanceSeconds(5);
  return (await on.database()).replace(/^Running on n.: /, '');
}

async function expectRefusal(line: string, reason: string, on = world): Promise<void> {
  const before = await on.stateOf(CLAIM);
  expect(await on.troupe(`volume ${line}`)).toEqual({ code: 1, text: expect.stringContaining(reason) });
  expect(await on.stateOf(CLAIM)).toBe(before);
}

test('changes nothing for bad arguments, a dry run or the answer no', async () => {
  for (const [args, reason] of Object.entries({
    [CLAIM]: 'pass one of',
    [`${CLAIM} --snapshot monday ${LATER}`]: 'pass one of',
    '--snapshot monday': 'need the name of a claim',
    '--from-cluster spec': 'needs --at',
    [`${CLAIM} ${LATER} --node n1`]: 'either claims or --node',
    [`${CLAIM} other --snapshot monday`]: 'take one claim',
    [`default/${CLAIM} ${LATER}`]: 'is not the name of a claim',
    [`${CLAIM} --at 2100-01-01T00:00:00`]: 'with its zone',
    [`${CLAIM} --at 2100-02-30T00:00:00Z`]: 'must be a time',
    [`${CLAIM} --at 1960-01-01T00:00Z`]: 'has no snapshot up to',
    [`${CLAIM} typo ${LATER}`]: 'default/typo has no snapshot and does not exist',
    [`${CLAIM} --snapshot sunday`]: 'no readable snapshot "sunday"',
    [`${CLAIM} --volume other`]: 'is not a volume',
  }))
    await expectRefusal(`restore --yes ${args}`, reason);
  await expectRefusal('snapshots --node n1', 'applies only to restore');
  await expectRefusal(`restore pvc/${CLAIM} ${LATER}`, 'pass --yes');
  expect((await world.troupe(`volume restore ${CLAIM} ${LATER} --dry-run`)).text).toMatch(
    /n1 +tuesday +\ds +db-0/,
  );
  expect((await world.troupe(`volume restore ${CLAIM} ${LATER}`, () => 'n')).code).toBe(1);
  await world.remove('persistentvolumeclaims', CLAIM);
  await expectRefusal(`restore --yes ${CLAIM} ${LATER}`, 'is being deleted');
  expect(await world.database()).toBe('Running on n1: unsaved');
});

test('lists snapshots without objects, and restores by the listed ID and time', async () => {
  await world.save('wednesday');
  const { status } = await world.read('volumesnapshots', 'monday');
  for (const name of ['monday', 'tuesday']) await world.remove('volumesnapshots', name);
  await world.remove('volumesnapshotcontents', status.boundVolumeSnapshotContentName);
  const rows = await listed();
  expect(rows[0]!.slice(1)).toEqual([
    `default/${CLAIM}`,
    '<this>',
    status.creationTime,
    '<none>',
    '/backups',
  ]);
  expect(rows.map((row) => row[4])).toEqual(['<none>', expect.stringMatching(/^vsc\//), 'vs/wednesday']);
  expect(await listed(`volume snapshots ${CLAIM} -n default`)).toEqual(rows);
  expect(await listed('volume snapshots -n other')).toEqual([]);
  expect(await restore(`${CLAIM} --snapshot ${rows[0]![0]}`)).toBe('monday');
  expect(await restore(`${CLAIM} --at ${rows[1]![3]}`)).toBe('tuesday');
  await world.remove('secrets', 'restic');
  await expectRefusal('snapshots', 'the list is incomplete');
});

test('each restore after a way back gets a new volume', async () => {
  const first = await volumeName();
  for (const day of ['monday', 'tuesday', 'monday']) {
    expect(await restore(`${CLAIM} --snapshot ${day}`)).toBe(day);
    await world.write('changed');
    expect((await world.troupe('get pv')).text).toMatch(new RegExp(`^${first} .*Retain +Released`, 'm'));
    expect(await restore(`${CLAIM} --volume ${first}`)).toBe('unsaved');
  }
});

test('refuses the way back only to a volume that was erased', async () => {
  const first = await volumeName();
  await restore(`${CLAIM} --snapshot monday`);
  let erased = first;
  jest.spyOn(MemoryStorage.prototype, 'isMissing').mockImplementation((path) => path.endsWith(erased));
  await expectRefusal(`restore ${CLAIM} --yes --volume ${first}`, 'which does not have the data');
  expect(await world.database()).toBe('Running on n1: monday');
  erased = await volumeName();
  expect(await restore(`${CLAIM} --volume ${first}`)).toBe('unsaved');
});

test('the loss of a node does not undo a rollback', async () => {
  const first = await volumeName();
  await restore(`${CLAIM} --snapshot monday`);
  await world.startNode('n2');
  await world.loseNode('n1');
  await expectRefusal(`restore ${CLAIM} --yes --volume ${first}`, 'which is not ready');
  expect(await restore()).toBe('monday');
});

test('the loss of a node does not undo a way back', async () => {
  const first = await volumeName();
  await restore(`${CLAIM} --snapshot monday`);
  await world.save('mistake');
  await restore(`${CLAIM} --volume ${first}`);
  await world.startNode('n2');
  await world.loseNode('n1');
  expect(await restore()).toBe('tuesday');
});

describe('a lost claim in a restored cluster', () => {
  /** Adds a snapshot of another volume, of which the cluster has no record, and loses the node. */
  async function loseAfterSnapshot(text: string, ofClaim: { uid?: string } = {}): Promise<void> {
    const take = jest.spyOn(MemorySnapshots.prototype, 'take');
    await world.save('wednesday');
    const [request, path] = take.mock.calls[0]!;
    const tags = request.tags!.map((tag) => tag.replace(/^volume=.*/, 'volume=later'));
    const later = { ...request, name: 'later', tags, claim: { ...request.claim!, ...ofClaim } };
    await world.write(text);
    const { tree } = world.nodes.get('n1')!.machine.volumes;
    await new MemorySnapshots(tree, () => world.clock.now()).take(later, path, pauseNothing);
    await world.startNode('n2');
    await world.loseNode('n1');
  }

  test('gets the snapshot of a volume that replaced its own after the backup', async () => {
    await loseAfterSnapshot('thursday');
    expect(await restore()).toBe('thursday');
  });

  test("gets a recreated claim's snapshot only with the command in the warning", async () => {
    await loseAfterSnapshot('empty', { uid: 'recreated' });
    const { text } = await world.troupe('volume restore --dry-run');
    expect(await restore()).toBe('wednesday');
    expect(await restore(/a later claim .* "troupe volume restore (.*)"/.exec(text)![1])).toBe('empty');
  });
});

test('one command gives a healthy, an unused and a deleted claim their own snapshots', async () => {
  const names = ['unused', 'deleted'];
  const { volumes } = world.nodes.get('n1')!.machine;
  const mountOf = async (name: string) => {
    const { spec } = await world.volume((await world.claim(name)).spec!.volumeName!);
    return [{ containerPath: '/data', hostPath: spec!.local!.path }];
  };
  await world.create(storageClass('now', { volumeBindingMode: 'Immediate' }));
  for (const name of names) {
    await world.create(claim(name, '1Gi', { storageClassName: 'now' }));
    await world.advanceSeconds(1);
    volumes.write(await mountOf(name), '/data/rows', name);
    await world.create(snapshot(name, name));
    await world.advanceSeconds(1);
    volumes.write(await mountOf(name), '/data/rows', 'unsaved');
  }
  await world.remove('persistentvolumeclaims', 'deleted');
  await world.advanceSeconds(2);
  expect(await restore(`${CLAIM} ${names.join(' ')} ${LATER}`)).toBe('tuesday');
  for (const name of names) expect(String(volumes.read(await mountOf(name), '/data/rows'))).toBe(name);
});

test.each(['monday', 'unsaved'])(
  'an interrupted rollback keeps its choice, or is undone: %s',
  async (expected) => {
    const remove = world.api.delete.bind(world.api);
    const spy = jest
      .spyOn(world.api, 'delete')
      .mockImplementation((...args) =>
        args[0] === 'pods' ? Promise.reject(new Error('killed')) : remove(...args),
      );
    expect((await world.troupe(`volume restore ${CLAIM} --snapshot monday --yes`)).code).toBe(1);
    spy.mockRestore();
    expect(await restore(expected === 'monday' ? '' : `${CLAIM} --volume ${await volumeName()}`)).toBe(
      expected,
    );
  },
);

test('--yes stops if the newest snapshot is gone from the repository', async () => {
  const [, [id]] = (await listed()) as [unknown, string[]];
  await new MemorySnapshots(world.nodes.get('n1')!.machine.volumes.tree, () => 0).remove({
    handle: `/backups#${id}`,
  } as never);
  await expectRefusal(`restore ${CLAIM} ${LATER} --yes`, 'the newer snapshot tuesday');
  await world.startNode('n2');
  await world.loseNode('n1');
  await expectRefusal('restore --yes', 'the newer snapshot tuesday');
  expect(await restore(`${CLAIM} --snapshot monday`)).toBe('monday');
});

test('--yes stops at an unreadable snapshot that has no object, until it is repaired', async () => {
  const { status } = await world.read('volumesnapshots', 'tuesday');
  const content = await world.read('volumesnapshotcontents', status.boundVolumeSnapshotContentName);
  await world.remove('volumesnapshots', 'tuesday');
  const repair = damageSnapshot(
    world.nodes.get('n1')!.machine.volumes.tree,
    content.status.snapshotHandle,
    'file',
  );
  await expectRefusal(`restore ${CLAIM} ${LATER} --yes`, 'a snapshot file that cannot be read');
  expect(await restore(`${CLAIM} --snapshot monday`)).toBe('monday');
  repair();
  expect(await restore(`${CLAIM} ${LATER}`)).toBe('tuesday');
});

test('refuses a restore through a node of 0.7, which cannot list', async () => {
  jest.spyOn(MemorySnapshots.prototype, 'describe').mockImplementationOnce((handle) => {
    throw new VolumeProblem(`the repository /backups has no snapshot ${handle.split('#')[1]}`);
  });
  await expectRefusal(`restore ${CLAIM} ${LATER} --yes`, 'needs 0.8 on every host and node');
});

test("takes another cluster's snapshot only if that cluster is named without ambiguity", async () => {
  class OtherWorld extends SnapshotWorld {
    override readonly random = seededRandom(2);
  }
  const other = await new OtherWorld().open();
  shareRepositories(other.nodes.get('n1')!.machine.volumes.tree, world);
  await other.advanceSeconds(10);
  const at = `--at ${timestamp(other.clock.now() + 5_000)}`;
  await expectRefusal(`restore ${CLAIM} ${at} --yes`, 'the cluster is ambiguous', other);
  await other.save('theirs');
  const cluster = (await listed()).at(-1)![2];
  await expectRefusal(`restore ${CLAIM} ${at} --from-cluster spec --yes`, 'the cluster is ambiguous');
  await expectRefusal(`restore ${CLAIM} --snapshot theirs --yes`, 'no readable snapshot');
  expect(await restore(`${CLAIM} ${at}`)).toBe('tuesday');
  expect(await restore(`${CLAIM} ${at} --from-cluster ${cluster}`)).toBe('theirs');
});

test('--volume creates a deleted claim, also for a volume of another provisioner', async () => {
  await world.create(storageClass('kept', { reclaimPolicy: 'Retain', volumeBindingMode: 'Immediate' }));
  const annotations = { 'pv.kubernetes.io/provisioned-by': 'disks.example.com' };
  const volumes: string[] = [];
  for (let round = 0; round < 2; round += 1) {
    await world.create(claim('disk', '1Gi', { storageClassName: 'kept' }));
    await world.advanceSeconds(3);
    volumes.push((await world.claim('disk')).spec!.volumeName!);
    await world.patch('persistentvolumes', volumes.at(-1)!, { metadata: { annotations } });
    await world.remove('persistentvolumeclaims', 'disk');
    await world.advanceSeconds(3);
  }
  for (const name of volumes) {
    await restore(`disk --volume ${name}`);
    expect(await world.claim('disk')).toMatchObject({
      spec: { volumeName: name },
      status: { phase: 'Bound' },
    });
  }
});
