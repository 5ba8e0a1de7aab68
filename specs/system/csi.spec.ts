// The example CSI driver in a child process. The node discovers its socket, and provisions, mounts, expands and deletes
// volumes over gRPC. Needs root for the mounts.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { NodeVolume, Storage } from '../../actors/node/ports/storage.ts';
import type { Volumes } from '../../actors/node/ports/volumes.ts';
import { openStorage } from '../../drivers/storage/real.ts';
import { openVolumes, removeVolumes } from '../../drivers/volumes/real.ts';
import { poll } from '../../messaging/retry.ts';
import { silentTrace, systemClock } from '../../messaging/system/index.ts';
import { mountsBelow } from '../../messaging/system/mounts.ts';
import { processPolling } from '../../messaging/system/processes.ts';
import { runProgram } from '../../messaging/system/programs.ts';

const DRIVER = 'csi-loop.troupe.dev';
const MIB = 2 ** 20;
const HOOK = join(import.meta.dirname, '../support/typescript-hook.cjs');
const SCRIPT = join(import.meta.dirname, '../../examples/csi-loop/driver.ts');

let root: string;
let volumes: Volumes;
let storage: Storage;
let driver: ChildProcess;
let before: string[];

function start(): ChildProcess {
  const flags = ['--data', join(root, 'data'), '--registry', join(root, 'registry'), '--node', 'n1'];
  return spawn(process.execPath, [HOOK, SCRIPT, ...flags], { stdio: 'inherit' });
}

/** Resolves when the node has registered the driver, or has unregistered it. */
async function untilRegistered(isRegistered: boolean): Promise<void> {
  while (storage.provisioners.includes(DRIVER) !== isRegistered) {
    await new Promise<void>((resolve) => {
      const unsubscribe = storage.follow(() => {
        unsubscribe();
        resolve();
      });
    });
  }
}

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'troupe-csi-'));
  volumes = await openVolumes(join(root, 'volumes'));
  before = await mountsBelow(root);
  const [directory, registry] = [join(root, 'persistent'), join(root, 'registry')];
  storage = await openStorage({ directory, registry, volumes, clock: systemClock(), trace: silentTrace });
  driver = start();
  await untilRegistered(true);
});

afterAll(async () => {
  if (driver.exitCode === null) driver.kill();
  storage.close();
  await removeVolumes(join(root, 'volumes'));
  await rm(root, { recursive: true });
});

const provisionRequest = (name: string, more: object = {}) => ({
  name,
  provisioner: DRIVER,
  parameters: { 'csi.storage.k8s.io/fstype': 'ext4' },
  sizeBytes: 8 * MIB,
  accessModes: ['ReadWriteOnce'],
  volumeMode: 'Filesystem' as const,
  ...more,
});

async function provisionVolume(name: string, more: object = {}): Promise<NodeVolume> {
  const answer = await storage.provision(provisionRequest(name, more));
  expect(answer).toMatchObject({ done: true, capacityBytes: 8 * MIB, topology: [storage.topology] });
  const source = answer.done ? answer.source : {};
  const isBlock = 'volumeMode' in more;
  return { name, source, isBlock, mountOptions: [], accessModes: ['ReadWriteOnce'] };
}

async function withPublished(volume: NodeVolume, work: (path: string) => Promise<void>): Promise<void> {
  const path = 'claims/a/data';
  await storage.stage(volume);
  await storage.publish(volume, path, { isReadOnly: false });
  await storage.publish(volume, path, { isReadOnly: false });
  await work(volumes.absolute(path));
  for (let attempt = 0; attempt < 2; attempt += 1) await storage.unpublish(volume, path);
  for (let attempt = 0; attempt < 2; attempt += 1) await storage.unstage(volume);
  expect(await mountsBelow(root)).toEqual(before);
}

test('the node gets its topology from the driver', () => {
  expect(storage.topology).toEqual({ [`${DRIVER}/node`]: 'n1' });
  expect(storage.topologyKeys[DRIVER]).toEqual([`${DRIVER}/node`]);
});

test('a volume keeps its data when it is expanded, and is then deleted', async () => {
  const volume = await provisionVolume('pvc-1');
  expect(await provisionVolume('pvc-1')).toEqual(volume);
  expect(volume.source.csi).toMatchObject({ driver: DRIVER, volumeHandle: 'pvc-1', fsType: 'ext4' });
  const large = 'x'.repeat(12 * MIB);
  await withPublished(volume, async (path) => {
    await writeFile(join(path, 'file'), 'kept');
    await expect(writeFile(join(path, 'large'), large)).rejects.toThrow(/ENOSPC/);
  });
  const { source } = volume;
  const grown = await storage.expand({ name: 'pvc-1', provisioner: DRIVER, source, sizeBytes: 32 * MIB });
  expect(grown).toEqual({ done: true, capacityBytes: 32 * MIB, isNodeExpansionDeferred: true });
  await withPublished({ ...volume, nodeExpansionBytes: 32 * MIB }, async (path) => {
    expect(await readFile(join(path, 'file'), 'utf8')).toBe('kept');
    expect(await storage.usedBytes(volume, 'claims/a/data')).toBeLessThan(8 * MIB);
    await writeFile(join(path, 'large'), large);
    expect(await storage.usedBytes(volume, 'claims/a/data')).toBeGreaterThan(12 * MIB);
  });
  for (let attempt = 0; attempt < 2; attempt += 1) {
    await storage.unprovision({ name: 'pvc-1', provisioner: DRIVER, source });
  }
  expect(await readdir(join(root, 'data'))).toEqual(['csi.sock']);
});

test('publishes a Block volume as a raw device', async () => {
  const volume = await provisionVolume('pvc-2', { volumeMode: 'Block' });
  await withPublished(volume, async (path) => expect((await stat(path)).isBlockDevice()).toBe(true));
  const { stdout } = await runProgram('losetup', ['--associated', join(root, 'data/pvc-2')]);
  expect(stdout).toBe('');
  await storage.unprovision({ name: 'pvc-2', provisioner: DRIVER, source: volume.source });
});

test('a snapshot of a volume in use excludes later writes, and can be restored', async () => {
  const volume = await provisionVolume('pvc-7');
  const volumeHandle = 'pvc-7';
  const snapshotRequest = { name: 'snapshot-1', driver: DRIVER, source: { volumeHandle }, parameters: {} };
  const before = Date.now();
  await withPublished(volume, async (path) => {
    await writeFile(join(path, 'file'), 'old');
    const taken = await storage.snapshot(snapshotRequest);
    expect(taken).toMatchObject({ done: true, isReady: true, sizeBytes: 8 * MIB });
    await writeFile(join(path, 'file'), 'new');
    expect(await storage.snapshot(snapshotRequest)).toEqual(taken);
    expect(Math.abs((taken as { takenAt: number }).takenAt - before)).toBeLessThan(10_000);
  });
  const snapshotHandle = 'snapshot-1.snapshot';
  const known = await storage.snapshot({ ...snapshotRequest, source: { snapshotHandle } });
  expect(known).toMatchObject({ handle: snapshotHandle, isReady: true });
  await expect(storage.snapshot({ ...snapshotRequest, source: { snapshotHandle: 'other' } })).rejects.toThrow(
    'listSnapshots: there is no snapshot other',
  );
  const read = (path: string) => readFile(join(path, 'file'), 'utf8');
  const larger = provisionRequest('pvc-8', { from: { snapshotHandle }, sizeBytes: 16 * MIB });
  const restored = await storage.provision(larger);
  expect(restored).toMatchObject({ done: true, capacityBytes: 16 * MIB });
  const copied = await provisionVolume('pvc-9', { from: { volumeHandle } });
  await withPublished(
    { ...copied, name: 'pvc-8', source: (restored as { source: object }).source },
    async (path) => {
      expect(await read(path)).toBe('old');
      await writeFile(join(path, 'large'), 'x'.repeat(12 * MIB));
    },
  );
  await withPublished(copied, async (path) => expect(await read(path)).toBe('new'));
  await expect(storage.provision({ ...larger, name: 'pvc-10', sizeBytes: MIB })).rejects.toThrow(
    `createVolume: ${8 * MIB} bytes are to be copied, ${MIB} are asked for`,
  );
  for (let attempt = 0; attempt < 2; attempt += 1) {
    await storage.unsnapshot({ name: 'snapshot-1', driver: DRIVER, handle: snapshotHandle });
  }
  for (const name of ['pvc-7', 'pvc-8', 'pvc-9']) {
    const source = { csi: { driver: DRIVER, volumeHandle: name } };
    await storage.unprovision({ name, provisioner: DRIVER, source });
  }
  expect(await readdir(join(root, 'data'))).toEqual(['csi.sock']);
});

test("reports the driver's error message", async () => {
  const volume = await provisionVolume('pvc-3');
  await storage.unprovision({ name: 'pvc-3', provisioner: DRIVER, source: volume.source });
  await expect(storage.stage(volume)).rejects.toThrow(
    /^controllerPublishVolume: path ".*pvc-3" does not exist$/,
  );
});

test('detaches a volume from a lost node before attaching it here or deleting it', async () => {
  const volume = await provisionVolume('pvc-4');
  const { source } = volume;
  const holder = join(root, 'data/pvc-4.node');
  await writeFile(holder, 'n9');
  const removal = { name: 'pvc-4', provisioner: DRIVER, source };
  const attachedMessage = 'the volume is published at node "n9"';
  await expect(storage.stage(volume)).rejects.toThrow(`controllerPublishVolume: ${attachedMessage}`);
  await expect(storage.unprovision(removal)).rejects.toThrow(`deleteVolume: ${attachedMessage}`);
  expect(storage.nameFor(volume)).toBe('n1');
  await storage.takeFrom(['n8', 'n9'], volume);
  await withPublished(volume, async () => expect(await readFile(holder, 'utf8')).toBe('n1'));
  await writeFile(holder, 'n9');
  await storage.unprovision({ ...removal, lostMachines: ['n9'] });
  expect(await readdir(join(root, 'data'))).toEqual(['csi.sock']);
});

test('an inline ephemeral volume exists only as long as its pod', async () => {
  const volumeAttributes = { 'csi.storage.k8s.io/ephemeral': 'true', size: '8Mi' };
  const inlineVolume: NodeVolume = {
    name: 'uid-web-scratch',
    source: { csi: { driver: DRIVER, volumeHandle: 'uid-web-scratch', volumeAttributes } },
    isBlock: false,
    mountOptions: [],
    accessModes: ['ReadWriteOnce'],
    isOfPod: true,
  };
  await withPublished(inlineVolume, async (path) => {
    expect(await readdir(path)).toEqual(['lost+found']);
    await expect(writeFile(join(path, 'large'), 'x'.repeat(12 * MIB))).rejects.toThrow(/ENOSPC/);
  });
  expect(await readdir(join(root, 'data'))).toEqual(['csi.sock']);
});

test('a killed driver is unavailable until it restarts, and a driver that exits cleanly is unregistered', async () => {
  const volume = await provisionVolume('pvc-5');
  driver.kill('SIGKILL');
  await once(driver, 'exit');
  await expect(storage.stage(volume)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  driver = start();
  const isStaged = () =>
    storage.stage(volume).then(
      () => true,
      () => false,
    );
  expect(await poll(processPolling(systemClock(), 15_000), undefined, isStaged)).toBe(true);
  await storage.unstage(volume);
  driver.kill('SIGTERM');
  await once(driver, 'exit');
  await untilRegistered(false);
  await expect(storage.stage(volume)).rejects.toThrow(
    `driver name ${DRIVER} not found in the list of registered CSI drivers`,
  );
  await expect(storage.provision(provisionRequest('pvc-6'))).rejects.toThrow(
    `this node has no provisioner "${DRIVER}"`,
  );
});
