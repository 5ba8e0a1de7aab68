// Volumes on a kernel with full storage support: an NFS server and client, project quotas and online resizing.
import { mkdir, mkdtemp, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { mount, mountsBelow, unmount } from '../../actors/node/drivers/runtime/mounts.ts';
import { runProgram } from '../../actors/node/drivers/runtime/programs.ts';
import { removeVolumes } from '../../actors/node/drivers/volumes/real.ts';
import { LOCAL_PATH, LOOP, type MachineVolume } from '../../actors/node/ports/storage.ts';
import { storageParts } from '../support/storage-process.ts';

// Under emulation, each program takes about 0.1 s.
jest.setTimeout(60_000);

const MIB = 2 ** 20;
/** Drops CAP_SYS_RESOURCE, so that quotas apply as they do to root in a container. */
const CONTAINED = ['--bounding-set=-sys_resource'];

let root: string;
const opened = new Map<string, Parts>();
beforeAll(() => succeed('modprobe', 'loop'));
beforeEach(async () => {
  // An NFS export must be on a file system of its own.
  root = await mkdtemp('/dev/shm/volumes-');
});
afterEach(async () => {
  for (const [directory, { machine }] of opened) {
    machine.close();
    await removeVolumes(join(directory, 'volumes'));
  }
  opened.clear();
  await unmount(join(root, 'persistent'));
  expect(await mountsBelow(root)).toEqual([]);
  await rm(root, { recursive: true });
});

async function succeed(program: string, ...args: readonly string[]): Promise<void> {
  const { exitCode, stderr } = await runProgram(program, args);
  if (exitCode !== 0) throw new Error(`${program} ${args.join(' ')}: ${exitCode} ${stderr}`);
}

type Parts = Awaited<ReturnType<typeof storageParts>>;

async function open(directory: string): Promise<Parts> {
  const parts = await storageParts(directory);
  opened.set(directory, parts);
  return parts;
}

/** Stages and publishes the volume while `work` runs. */
async function used(
  { machine, volumes }: Parts,
  volume: MachineVolume,
  work: (path: string) => Promise<void>,
): Promise<void> {
  const path = 'claims/a/data';
  await machine.stage(volume);
  await machine.publish(volume, path, { isReadOnly: false });
  await work(volumes.absolute(path));
  await machine.unpublish(volume, path);
  await machine.unstage(volume);
}

/** Writes until the volume is full or `mostMib` is reached. Resolves to the MiB written. */
async function filled(directory: string, mostMib: number): Promise<number> {
  const file = join(directory, 'large');
  const args = ['dd', 'if=/dev/zero', `of=${file}`, 'bs=1M', `count=${mostMib}`];
  const { stderr, exitCode } = await runProgram('setpriv', [...CONTAINED, ...args]);
  if (exitCode !== 0) expect(stderr).toMatch(/Disk quota exceeded|No space left on device/);
  return (await stat(file)).size / MIB;
}

describe("NFS volumes", () => {
  const EXPORTS = '/etc/exports';
  beforeEach(async () => {
    await mkdir(join(root, 'exported'));
    await writeFile(EXPORTS, `${join(root, 'exported')} *(rw,fsid=0,no_root_squash,no_subtree_check)\n`);
    await succeed('modprobe', 'nfsd');
    await succeed('mount', '-t', 'nfsd', 'nfsd', '/proc/fs/nfsd');
    for (const words of ['rpcbind', 'exportfs -a', 'rpc.nfsd 2', 'rpc.mountd']) {
      const [program, ...args] = words.split(' ');
      await succeed(program!, ...args);
    }
  });
  afterEach(async () => {
    await succeed('rpc.nfsd', '0');
    await succeed('exportfs', '-ua');
    await unmount('/proc/fs/nfsd');
  });

  test("shares files between pods on different nodes", async () => {
    const shared: MachineVolume = {
      name: 'shared',
      source: { nfs: { server: '127.0.0.1', path: '/' } },
      isBlock: false,
      // Makes each node a separate NFS client, as if it were on another machine.
      mountOptions: ['vers=4.2', 'nosharecache'],
      accessModes: ['ReadWriteMany'],
    };
    const [first, second] = [await open(join(root, 'n1')), await open(join(root, 'n2'))];
    await used(first, shared, async (ours) => {
      await writeFile(join(ours, 'file'), 'written on n1');
      await used(second, shared, async (theirs) => {
        expect(await readFile(join(theirs, 'file'), 'utf8')).toBe('written on n1');
        await writeFile(join(theirs, 'answer'), 'read on n2');
      });
      expect(await readFile(join(ours, 'answer'), 'utf8')).toBe('read on n2');
    });
    expect(await readFile(join(root, 'exported/answer'), 'utf8')).toBe('read on n2');
  });
});

async function made({ machine }: Parts, provisioner: string, sizeBytes: number): Promise<MachineVolume> {
  const accessModes = ['ReadWriteOnce'];
  const order = { name: 'pvc-1', provisioner, parameters: {}, sizeBytes, accessModes };
  const answer = await machine.provision({ ...order, volumeMode: 'Filesystem' });
  const source = answer.done ? answer.source : {};
  return { name: 'pvc-1', source, isBlock: false, mountOptions: [], accessModes };
}

/** Fills the volume, expands it while it is in use, and writes into the new space. */
async function growsInUse(parts: Parts, provisioner: string): Promise<void> {
  const volume = await made(parts, provisioner, 16 * MIB);
  const { name, source } = volume;
  await used(parts, volume, async (path) => {
    const first = await filled(path, 32);
    expect([first > 8, first <= 16]).toEqual([true, true]);
    const grown = await parts.machine.expand({ name, provisioner, source, sizeBytes: 64 * MIB });
    expect(grown).toEqual({ done: true, capacityBytes: 64 * MIB });
    expect(await filled(path, 32)).toBe(32);
  });
  await parts.machine.unprovision({ name, provisioner, source });
}

test("expands the file system of an image while it is in use", async () => {
  await growsInUse(await open(root), LOOP);
});

test.each([
  ['ext4', ['-q', '-O', 'quota,project', '-E', 'quotatype=prjquota']],
  ['xfs', ['-q']],
])("enforces and expands the quota of a local-path volume on %s", async (fsType, options) => {
  const disk = join(root, 'disk');
  const directory = join(root, 'persistent');
  await mkdir(directory);
  await writeFile(disk, '');
  await truncate(disk, 320 * MIB);
  await succeed(`mkfs.${fsType}`, ...options, disk);
  await mount('-o', 'loop,prjquota', disk, directory);
  await growsInUse(await open(root), LOCAL_PATH);
});
