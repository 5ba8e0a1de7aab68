// Volumes on lab machines, with real mounts: binding, data that persists from one pod to the next, shared volumes
// across machines, and reclaim policies. No data is lost and nothing leaks when the agent is killed after each step of
// setup and teardown.
import { mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { serveVolumes } from '../../examples/nats-volumes.ts';
import { BINDING_RULES } from '../support/binding-rules.ts';
import { podWithClaim, podWithClaims, REPORT_VOLUME_SCRIPT } from '../support/claim-pods.ts';
import type { SpecLab } from '../support/lab.ts';
import { waitLimit } from '../support/load.ts';
import { until } from '../support/real-cluster.ts';
import { claim, snapshot, snapshotClass, storageClass, volume } from '../support/storage-world.ts';
import { running, VolumeLab } from '../support/volume-lab.ts';

const WITHIN = waitLimit(60_000);
/** A longer timeout, for an agent that is killed repeatedly. */
const WITHIN_RESTARTS = waitLimit(90_000);
const CLAIMS = 'persistentvolumeclaims';
const VOLUMES = 'persistentvolumes';

/**
 * The agent's steps, in order, to set up a `troupe.dev/loop` volume for a pod. The next list has the teardown steps.
 */
const SETUP_STEPS = [
  ...['mkfs.ext4 image', 'rename image', 'write asked note', 'volume.attach', 'write granted note'],
  ...['losetup image', 'e2fsck image', 'mkdir staged', 'mount staged'],
  ...['mkdir folder', 'mkdir claims', 'mount claims'],
];
const TEARDOWN_STEPS = [
  ...['umount claims', 'rmdir claims', 'rmdir folder', 'umount staged', 'rmdir staged', 'write over note'],
  ...['volume.detach', 'rm note', 'rename removed image', 'rm removed image', 'rm name of the claim'],
];

let world: VolumeLab;
let lab: SpecLab;
/** A directory that the lab's machines can also see. */
let folder: string;

beforeAll(async () => {
  world = await VolumeLab.start();
  lab = world.lab;
  folder = path.join(lab.plan.directory, 'volumes');
  await mkdir(folder);
}, 120_000);

afterAll(async () => {
  if (lab) await rm(folder, { recursive: true, force: true });
  expect(await lab?.remove()).toEqual([]);
}, 60_000);

test('claims bind according to the binding rules, and a pod gets the files or device of the bound volume', async () => {
  const { client } = lab;
  const paths = path.join(folder, 'rules');
  const bound = BINDING_RULES.filter(({ expectedVolume }) => expectedVolume);
  // One of these two paths is a tmpfs, and the other is a bind mount.
  const [inMemory, bindTarget] = bound.map(({ expectedVolume }) => path.join(paths, expectedVolume!));
  const bindSource = path.join(folder, 'beside');
  for (const location of [inMemory!, bindTarget!, bindSource]) await mkdir(location, { recursive: true });
  await lab.on('n1', 'mount', '-t', 'tmpfs', 'tmpfs', inMemory!);
  await lab.on('n1', 'mount', '--bind', bindSource, bindTarget!);

  for (const one of BINDING_RULES.flatMap(({ volumes }) => volumes)) {
    const at = path.join(paths, one.metadata.name);
    if (one.spec!.volumeMode === 'Block') await writeFile(at, Buffer.alloc(2 ** 20));
    await client.create({ ...one, spec: { ...one.spec, hostPath: { path: at } } });
  }
  await Promise.all(BINDING_RULES.map((rule) => client.create(rule.claim)));
  const bindings = BINDING_RULES.map(async ({ claim: { metadata }, expectedVolume }) => {
    if (!expectedVolume) await world.untilEvent(metadata.name, '');
    const isSettled = ({ status }: any) => !expectedVolume || status.phase === 'Bound';
    const { spec, status } = await world.untilObject(CLAIMS, metadata.name, 'is settled', isSettled);
    return [metadata.name, status.phase === 'Bound' ? spec.volumeName : undefined];
  });
  expect(await Promise.all(bindings)).toEqual(
    BINDING_RULES.map(({ claim, expectedVolume }) => [claim.metadata.name, expectedVolume]),
  );

  const claims = bound.map((rule) => rule.claim);
  const device = '/dev/device-for-device';
  const write = `for one in /data/*; do echo \${one##*/} > $one/file; done; echo device-for-device > ${device}; sync /data/*/file ${device}`;
  await world.runToCompletion('n1', podWithClaims('writer', claims, write));
  const read = `cat /data/*/file > /dev/termination-log; head -n 1 ${device} >> /dev/termination-log`;
  const names = claims.map(({ metadata }) => metadata.name).sort();
  const message = await world.runToCompletion('n1', podWithClaims('reader', claims, read));
  expect(message?.split('\n').sort()).toEqual(names);
  const { stdout } = await lab.on('n1', 'grep', '-rao', '[a-z-]\\+', paths, bindSource);
  const found = stdout
    .trim()
    .split('\n')
    .map((line) => path.relative(folder, line).replace('/file:', ':'));
  const wanted = bound.map(({ claim, expectedVolume }) => `rules/${expectedVolume}:${claim.metadata.name}`);
  expect(found.sort()).toEqual([`beside:${bound[1]!.claim.metadata.name}`, ...wanted].sort());
}, 90_000);

test('binds each new volume to exactly one of the claims that race for it across two hosts', async () => {
  const { client } = lab;
  const names = ['a', 'b', 'c', 'd', 'e', 'f'].map((name) => `race-${name}`);
  const raceClass = { storageClassName: 'race' };
  await Promise.all(names.map((name) => client.create(claim(name, '1Gi', raceClass))));
  await Promise.all(names.map((name) => world.untilEvent(name, 'not found')));
  const winners = async (volumeName: string) => {
    await client.create(volume(volumeName, '1Gi', raceClass));
    const { spec } = await world.untilPhase('Bound', VOLUMES, volumeName);
    await world.untilPhase('Bound', CLAIMS, spec.claimRef.name);
    const claims: any[] = await Promise.all(names.map((name) => client.get(CLAIMS, name)));
    const bound = claims.filter(({ status }) => status.phase === 'Bound');
    return bound.map((one) => `${one.metadata.name} has ${one.spec.volumeName}`);
  };
  const [first, ...none] = await winners('race-1');
  expect([first, none]).toEqual([expect.stringMatching(/^race-. has race-1$/), []]);
  const both = await winners('race-2');
  expect(both).toHaveLength(2);
  expect(both).toContain(first);
  expect(both.join()).toContain('has race-2');
}, 60_000);

test('Retain keeps a released volume until its claimRef is cleared; Delete removes it and its data once unused', async () => {
  const { client } = lab;
  const retained = {
    provisioner: 'troupe.dev/local-path',
    reclaimPolicy: 'Retain',
    volumeBindingMode: 'WaitForFirstConsumer',
  };
  await client.create(storageClass('retained', retained));
  const classSpec = { storageClassName: 'retained' };
  await client.create(claim('former', '1Mi', classSpec));
  await world.runToCompletion('n1', podWithClaim('writer', 'former', 'echo kept > /data/file'));
  const { volumeName } = ((await client.get(CLAIMS, 'former')) as any).spec;
  const data = path.join(world.node, 'persistent/local-path', volumeName);

  // Kubernetes has deprecated Recycle, so Troupe treats it as Retain.
  await client.patch(VOLUMES, volumeName, { spec: { persistentVolumeReclaimPolicy: 'Recycle' } });
  await client.delete(CLAIMS, 'former');
  await world.untilPhase('Released', VOLUMES, volumeName);
  await client.patch(VOLUMES, volumeName, { spec: { persistentVolumeReclaimPolicy: 'Retain' } });
  await client.create(claim('next', '1Mi', { ...classSpec, volumeName }));
  await world.untilEvent('next', `volume "${volumeName}" already bound to a different claim.`);
  expect(await readFile(path.join(data, 'file'), 'utf8')).toBe('kept\n');
  await client.patch(VOLUMES, volumeName, { spec: { claimRef: null } });
  await world.untilPhase('Bound', CLAIMS, 'next');

  await client.patch(VOLUMES, volumeName, { spec: { persistentVolumeReclaimPolicy: 'Delete' } });
  await client.create(podWithClaim('holder', 'next', 'sleep 3600'));
  await client.pod('holder').until(running, WITHIN);
  await client.delete(VOLUMES, volumeName);
  await client.delete(CLAIMS, 'next');
  const { stdout } = await lab.troupe('exec', 'holder', '--', 'cat', '/data/file');
  expect(stdout).toBe('kept\n');
  const protectedBy = (finalizer: string) => ({
    metadata: { deletionTimestamp: expect.any(String), finalizers: [`kubernetes.io/${finalizer}`] },
    status: { phase: 'Bound' },
  });
  expect(await client.get(CLAIMS, 'next')).toMatchObject(protectedBy('pvc-protection'));
  expect(await client.get(VOLUMES, volumeName)).toMatchObject(protectedBy('pv-protection'));
  await world.remove('holder');
  await world.untilDeleted(CLAIMS, 'next');
  await world.untilDeleted(VOLUMES, volumeName);
  expect(await readdir(path.dirname(data))).toEqual([]);
}, 90_000);

test("a pod on another machine reads a network volume's data, after the first pod detaches if ReadWriteOnce", async () => {
  const { client, nats, name } = lab;
  const directory = await mkdtemp(path.join(folder, 'shared-'));
  const service = await serveVolumes(nats.bus, name, 'shared', directory);
  await client.create(storageClass('shared', { provisioner: 'nats.troupe.dev/shared' }));
  const classSpec = { storageClassName: 'shared' };
  await client.create(claim('shared', '1Mi', { ...classSpec, accessModes: ['ReadWriteMany'] }));
  await client.create(claim('single', '1Mi', classSpec));
  const write = 'echo written on $HOSTNAME > /data/file';
  const read = 'cat /data/file > /dev/termination-log';
  await world.runToCompletion('n1', podWithClaim('writer', 'shared', write));
  expect(await world.runToCompletion('n2', podWithClaim('reader', 'shared', read))).toBe('written on writer');

  await world.create('n1', podWithClaim('holder', 'single', `${write}; sleep 3600`));
  await client.pod('holder').until(running, WITHIN);
  await world.create('n2', podWithClaim('next', 'single', read));
  await world.untilEvent('next', 'Multi-Attach error: volume is already used by pod(s) default/holder');
  await world.remove('holder');
  expect(await world.terminationMessage('next')).toBe('written on holder');
  for (const one of ['shared', 'single']) await client.delete(CLAIMS, one);
  await until('their data is removed', async () => (await readdir(directory)).length === 0 || undefined);
  service.unsubscribe();
}, 90_000);

describe('a CSI driver installed on a machine', () => {
  const DRIVER = 'csi-loop.troupe.dev';
  const write = (to: string) => `echo written > ${to}; sync ${to}; head -c 7 ${to} > /dev/termination-log`;
  let volumes: string;

  beforeAll(async () => {
    volumes = path.join(world.node, 'csi');
    const script = path.join(process.cwd(), 'dist/examples/csi-loop/driver.js');
    const paths = ['--data', volumes, '--registry', path.join(world.node, 'plugins_registry')];
    await world.addUnit('csi', [process.execPath, script, ...paths]);
    const more = {
      provisioner: DRIVER,
      volumeBindingMode: 'WaitForFirstConsumer',
      allowVolumeExpansion: true,
    };
    const parameters = { 'csi.storage.k8s.io/fstype': 'xfs' };
    await lab.client.create(storageClass('csi', more));
    await lab.client.create(storageClass('xfs', { ...more, parameters }));
  });

  /** Deletes the claims, and waits until the driver has deleted all volumes. */
  async function deleteClaims(...claims: readonly string[]): Promise<void> {
    for (const name of claims) await lab.client.delete(CLAIMS, name);
    await until(
      'the driver has removed all',
      async () => (await readdir(volumes)).join() === 'csi.sock' || undefined,
    );
  }

  test('provisions Filesystem and Block volumes', async () => {
    await lab.client.create(claim('files', '16Mi', { storageClassName: 'csi' }));
    await lab.client.create(claim('disk', '16Mi', { storageClassName: 'csi', volumeMode: 'Block' }));
    expect(await world.runToCompletion('n1', podWithClaim('writer', 'files', write('/data/file')))).toBe(
      'written',
    );
    expect(await world.runToCompletion('n1', podWithClaim('raw', 'disk', write('/dev/disk'), true))).toBe(
      'written',
    );
    await deleteClaims('files', 'disk');
  }, 90_000);

  test('restores a snapshot to a volume with the data from the time of the snapshot', async () => {
    const { client } = lab;
    const writes = async (word: string) => {
      const written = await lab.troupe('exec', 'writing', '--', 'sh', '-c', `echo ${word} > /data/file`);
      expect(written).toMatchObject({ code: 0, stderr: '' });
    };
    await client.create(snapshotClass('copies', { driver: DRIVER }, true));
    await client.create(claim('live', '16Mi', { storageClassName: 'csi' }));
    await client.create(podWithClaim('writing', 'live', 'sleep 3600'));
    await client.pod('writing').until(running, WITHIN);
    await writes('old');
    await client.create(snapshot('before', 'live'));
    const isReady = ({ status }: any) => status?.readyToUse;
    const { status } = await world.untilObject('volumesnapshots', 'before', 'ready', isReady);
    expect(status.restoreSize).toBe('16Mi');
    await writes('new');
    const dataSource = { apiGroup: 'snapshot.storage.k8s.io', kind: 'VolumeSnapshot', name: 'before' };
    await client.create(claim('restored', '32Mi', { storageClassName: 'csi', dataSource }));
    const [size, file] = (await world.runToCompletion(
      'n1',
      podWithClaim('reader', 'restored', REPORT_VOLUME_SCRIPT),
    ))!.split(' ');
    expect(file).toBe('old');
    expect(Number(size)).toBeGreaterThan(24 * 1_024);
    await world.remove('writing');
    expect(
      (await world.runToCompletion('n1', podWithClaim('later', 'live', REPORT_VOLUME_SCRIPT)))!.split(' ')[1],
    ).toBe('new');
    await client.delete('volumesnapshots', 'before');
    await deleteClaims('live', 'restored');
  }, 90_000);

  test('expands a volume while a pod uses it', async () => {
    const { client } = lab;
    await client.create(claim('growing', '320Mi', { storageClassName: 'xfs' }));
    const isLarge = "[ $(df -k /data | awk 'END { print $2 }') -gt 500000 ]";
    const wait = `until ${isLarge}; do sleep 0.2; done; echo grown > /dev/termination-log`;
    await client.create(podWithClaim('grower', 'growing', wait));
    await client.pod('grower').until(running, WITHIN);
    const larger = { spec: { resources: { requests: { storage: '640Mi' } } } };
    await client.patch(CLAIMS, 'growing', larger);
    expect(await world.terminationMessage('grower')).toBe('grown');
    await world.untilObject(
      CLAIMS,
      'growing',
      'has grown',
      ({ status }) => status.capacity.storage === '640Mi',
    );
    await deleteClaims('growing');
  }, 90_000);
});

test('keeps the data and leaks nothing when the agent is killed after each setup and teardown step', async () => {
  const { client } = lab;
  const [images, steps] = [path.join(world.node, 'persistent/loop'), path.join(folder, 'steps')];
  const killedSteps = async () => (await readFile(steps, 'utf8')).trim().split('\n');
  const more = { volumeBindingMode: 'WaitForFirstConsumer', allowVolumeExpansion: true };
  await client.create(storageClass('loop', { provisioner: 'troupe.dev/loop', ...more }));
  await writeFile(steps, '');
  await world.crashAfterEachStep(steps);
  await client.create(claim('data', '16Mi', { storageClassName: 'loop', accessModes: ['ReadWriteOncePod'] }));
  const first: any = podWithClaim('first', 'data', 'echo kept > /data/file; sync -f /data; sleep 3600');
  first.spec.nodeSelector = { 'kubernetes.io/hostname': 'n1' };
  await client.create(first);
  await client.pod('first').until(running, WITHIN_RESTARTS);
  expect(await killedSteps()).toEqual(SETUP_STEPS);
  // The file system grows either now or for the next pod, since not every kernel supports online resize.
  const larger = { spec: { resources: { requests: { storage: '32Mi' } } } };
  await client.patch(CLAIMS, 'data', larger);
  const [volumeName] = await readdir(images);
  const isGrown = async () => (await stat(path.join(images, volumeName!))).size === 32 * 2 ** 20;
  await until('the image has grown', async () => (await isGrown()) || undefined);
  // Creates the second pod before the first is deleted.
  await world.create('n1', podWithClaim('second', 'data', REPORT_VOLUME_SCRIPT));
  await world.untilEvent('second', 'in use by another pod');
  await world.remove('first', WITHIN_RESTARTS);
  const [size, file] = (await world.terminationMessage('second', WITHIN_RESTARTS))!.split(' ');
  expect(file).toBe('kept');
  expect(Number(size)).toBeGreaterThan(24 * 1_024);
  expect(Number(size)).toBeLessThanOrEqual(32 * 1_024);
  await world.untilObject(CLAIMS, 'data', 'has grown', ({ status }) => status.capacity.storage === '32Mi');
  await client.delete(CLAIMS, 'data');
  await world.untilDeleted(VOLUMES, volumeName!);
  expect(await readdir(images)).toEqual([]);
  expect(await killedSteps()).toEqual([...SETUP_STEPS, ...TEARDOWN_STEPS]);
  await until('nothing is mounted', async () => (await world.mountsAndLoops()).length === 0 || undefined);
  const paths = ['volumes/staged', 'volumes/claims', 'agent/storage', 'persistent/claims'];
  const left = await Promise.all(paths.map((location) => readdir(path.join(world.node, location))));
  expect(left.flat()).toEqual([]);
}, 240_000);
