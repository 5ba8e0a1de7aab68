// Volumes on a kernel with full storage support: an NFS server and client, project quotas and online resizing.
import { mkdir, mkdtemp, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { LOCAL_PATH, LOOP, type NodeVolume } from '../../actors/node/ports/storage.ts';
import { removeVolumes } from '../../drivers/volumes/real.ts';
import { mount, mountsBelow, unmount } from '../../messaging/system/mounts.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { storageParts } from '../support/storage-process.ts';

// Under emulation, each program takes about 0.1 s.
jest.setTimeout(60_000);

const MIB = 2 ** 20;
/** Drops CAP_SYS_RESOURCE, so that quotas apply as they do to root in a container. */
const WITHOUT_SYS_RESOURCE = ['--bounding-set=-sys_resource'];

let root: string;
const opened = new Map<string, Parts>();
beforeAll(() => runOrThrow('modprobe', 'loop'));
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

async function runOrThrow(program: string, ...args: readonly string[]): Promise<void> {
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
async function withVolume(
  { machine, volumes }: Parts,
  volume: NodeVolume,
  work: (path: string) => Promise<void>,
): Promise<void> {
  const path = 'claims/a/data';
  await machine.stage(volume);
  await machine.publish(volume, path, { isReadOnly: false });
  await work(volumes.absolute(path));
  await machine.unpublish(volume, path);
  await machine.unstage(volume);
}

/** Writes until the volume is full or `maxMib` is reached. Resolves to the MiB written. */
async function fill(directory: string, maxMib: number): Promise<number> {
  const file = join(directory, 'large');
  const args = ['dd', 'if=/dev/zero', `of=${file}`, 'bs=1M', `count=${maxMib}`];
  const { stderr, exitCode } = await runProgram('setpriv', [...WITHOUT_SYS_RESOURCE, ...args]);
  if (exitCode !== 0) expect(stderr).toMatch(/Disk quota exceeded|No space left on device/);
  return (await stat(file)).size / MIB;
}

describe('NFS volumes', () => {
  const EXPORTS = '/etc/exports';
  beforeEach(async () => {
    await mkdir(join(root, 'exported'));
    await writeFile(EXPORTS, `${join(root, 'exported')} *(rw,fsid=0,no_root_squash,no_subtree_check)\n`);
    await runOrThrow('modprobe', 'nfsd');
    await runOrThrow('mount', '-t', 'nfsd', 'nfsd', '/proc/fs/nfsd');
    for (const command of ['rpcbind', 'exportfs -a', 'rpc.nfsd 2', 'rpc.mountd']) {
      const [program, ...args] = command.split(' ');
      await runOrThrow(program!, ...args);
    }
  });
  afterEach(async () => {
    await runOrThrow('rpc.nfsd', '0');
    await runOrThrow('exportfs', '-ua');
    await unmount('/proc/fs/nfsd');
  });

  test('shares files between pods on different nodes', async () => {
    const shared: NodeVolume = {
      name: 'shared',
      source: { nfs: { server: '127.0.0.1', path: '/' } },
      isBlock: false,
      // Makes each node a separate NFS client, as if it were on another machine.
      mountOptions: ['vers=4.2', 'nosharecache'],
      accessModes: ['ReadWriteMany'],
    };
    const [first, second] = [await open(join(root, 'n1')), await open(join(root, 'n2'))];
    await withVolume(first, shared, async (ours) => {
      await writeFile(join(ours, 'file'), 'written on n1');
      await withVolume(second, shared, async (theirs) => {
        expect(await readFile(join(theirs, 'file'), 'utf8')).toBe('written on n1');
        await writeFile(join(theirs, 'answer'), 'read on n2');
      });
      expect(await readFile(join(ours, 'answer'), 'utf8')).toBe('read on n2');
    });
    expect(await readFile(join(root, 'exported/answer'), 'utf8')).toBe('read on n2');
  });
});

async function provision({ machine }: Parts, provisioner: string, sizeBytes: number): Promise<NodeVolume> {
  const accessModes = ['ReadWriteOnce'];
  const request = { name: 'pvc-1', provisioner, parameters: {}, sizeBytes, accessModes };
  const result = await machine.provision({ ...request, volumeMode: 'Filesystem' });
  const source = result.done ? result.source : {};
  return { name: 'pvc-1', source, isBlock: false, mountOptions: [], accessModes };
}

/** Fills the volume, expands it while it is in use, and writes into the new space. */
async function expectOnlineExpansion(parts: Parts, provisioner: string): Promise<void> {
  const volume = await provision(parts, provisioner, 16 * MIB);
  const { name, source } = volume;
  await withVolume(parts, volume, async (path) => {
    const first = await fill(path, 32);
    expect([first > 8, first <= 16]).toEqual([true, true]);
    const grown = await parts.machine.expand({ name, provisioner, source, sizeBytes: 64 * MIB });
    expect(grown).toEqual({ done: true, capacityBytes: 64 * MIB });
    expect(await fill(path, 32)).toBe(32);
  });
  await parts.machine.unprovision({ name, provisioner, source });
}

test('expands the file system of an image while it is in use', async () => {
  await expectOnlineExpansion(await open(root), LOOP);
});

test.each([
  ['ext4', ['-q', '-O', 'quota,project', '-E', 'quotatype=prjquota']],
  ['xfs', ['-q']],
])('enforces and expands the quota of a local-path volume on %s', async (fsType, options) => {
  const disk = join(root, 'disk');
  const directory = join(root, 'persistent');
  await mkdir(directory);
  await writeFile(disk, '');
  await truncate(disk, 320 * MIB);
  await runOrThrow(`mkfs.${fsType}`, ...options, disk);
  await mount('-o', 'loop,prjquota', disk, directory);
  await expectOnlineExpansion(await open(root), LOCAL_PATH);
});
