// Conformance spec for the Storage adapters. The real one uses mounts and loop devices, so it needs root.

import { mkdtemp, open, readdir, readFile, rm, stat, statfs, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { LOCAL_PATH, LOOP, type NodeVolume } from '../../actors/node/ports/storage.ts';
import { detachLoopDevicesBelow } from '../../drivers/storage/real-images.ts';
import { describeVolumes } from '../../drivers/storage/real-locations.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import type { VolumeSource } from '../../schemas/protocols/volume.ts';
import { describeReal, selectSides } from '../support/sides.ts';
import { type Side, sides } from '../support/storage-sides.ts';

const MIB = 2 ** 20;

const volumeOf = (name: string, source: VolumeSource, more: Partial<NodeVolume> = {}): NodeVolume => ({
  name,
  source,
  isBlock: false,
  mountOptions: [],
  accessModes: ['ReadWriteOnce'],
  ...more,
});

describe.each(selectSides(Object.keys(sides)))('storage: %s', (name) => {
  let side: Side;
  beforeEach(async () => {
    side = await sides[name]!();
  });
  afterEach(() => side.close());

  const request = (provisioner: string, more: object = {}) => ({
    name: 'pvc-1',
    provisioner,
    parameters: {},
    sizeBytes: 8 * MIB,
    accessModes: ['ReadWriteOnce'],
    volumeMode: 'Filesystem' as const,
    ...more,
  });

  async function provision(provisioner: string, more: object = {}): Promise<NodeVolume> {
    const result = await side.storage.provision(request(provisioner, more));
    if (!result.done) throw new Error('a built-in provisioner answers when it is done');
    expect(result).toMatchObject({ capacityBytes: 8 * MIB, isOnNode: true });
    return volumeOf('pvc-1', result.source, { isBlock: 'volumeMode' in more });
  }

  test.each([LOCAL_PATH, LOOP])(
    '%s: keeps data from one pod to the next until the volume is deleted',
    async (kind) => {
      const { storage, volumes } = side;
      const volume = await provision(kind);
      expect(await provision(kind)).toEqual(volume);
      for (const [path, text] of [
        ['claims/a/data', undefined],
        ['claims/b/data', 'kept'],
      ] as const) {
        for (let twice = 0; twice < 2; twice += 1) {
          await storage.stage(volume);
          await storage.publish(volume, path, { isReadOnly: false });
        }
        expect(await storage.isPublished(path)).toBe(true);
        const file = join(volumes.absolute(path), 'file');
        expect(await side.read(file)).toBe(text);
        await side.write(file, 'kept');
        for (let twice = 0; twice < 2; twice += 1) await storage.unpublish(volume, path);
        expect(await storage.isPublished(path)).toBe(false);
        expect(await side.read(file)).toBeUndefined();
        expect(await volumes.list('claims')).toEqual([]);
        for (let twice = 0; twice < 2; twice += 1) await storage.unstage(volume);
        expect(await side.resourcesInUse()).toEqual([]);
      }
      const removed = { name: 'pvc-1', provisioner: kind, source: volume.source };
      for (let twice = 0; twice < 2; twice += 1) await storage.unprovision(removed);
      await expect(storage.stage(volume)).rejects.toThrow(/^path ".*pvc-1" does not exist$/);
    },
  );

  test('measures the space of a sized volume, and only the own files of a directory', async () => {
    const { storage, volumes } = side;
    for (const provisioner of [LOOP, LOCAL_PATH]) {
      const [volume, path] = [await provision(provisioner), 'claims/a/data'];
      await storage.stage(volume);
      await storage.publish(volume, path, { isReadOnly: false });
      const before = (await storage.stats!(volume, path))!;
      await side.write(join(volumes.absolute(path), 'file'), 'x'.repeat(8_192));
      const after = (await storage.stats!(volume, path))!;
      await storage.unpublish(volume, path);
      await storage.unstage(volume);
      expect(after.usedBytes! - before.usedBytes!).toBe(8_192);
      if (provisioner === LOCAL_PATH) expect(after.usedBytes).toBeLessThan(16_384);
      else {
        expect(before.availableBytes! - after.availableBytes!).toBe(8_192);
        expect(after.capacityBytes).toBeGreaterThanOrEqual(after.usedBytes! + after.availableBytes!);
      }
    }
  });

  test('shares a staged volume between two pods, and keeps it for one when the other unpublishes', async () => {
    const { storage, volumes } = side;
    const volume = await provision(LOOP);
    await storage.stage(volume);
    for (const path of ['claims/a/data', 'claims/b/data']) {
      await storage.publish(volume, path, { isReadOnly: false });
    }
    const before = (await storage.usedBytes(volume, 'claims/b/data'))!;
    await side.write(join(volumes.absolute('claims/a/data'), 'file'), 'shared');
    expect(await storage.usedBytes(volume, 'claims/b/data')).toBeGreaterThan(before);
    await storage.unpublish(volume, 'claims/a/data');
    expect(await side.read(join(volumes.absolute('claims/b/data'), 'file'))).toBe('shared');
    await storage.unpublish(volume, 'claims/b/data');
    await storage.unstage(volume);
  });

  test('limits an image to its requested size until it is expanded', async () => {
    const { storage, volumes } = side;
    const volume = await provision(LOOP);
    const use = async (work: (directory: string) => Promise<void>) => {
      await storage.stage(volume);
      await storage.publish(volume, 'claims/a/data', { isReadOnly: false });
      await work(volumes.absolute('claims/a/data'));
      await storage.unpublish(volume, 'claims/a/data');
      await storage.unstage(volume);
    };
    const large = 'x'.repeat(12 * MIB);
    await use(async (directory) => {
      await expect(side.write(join(directory, 'large'), large)).rejects.toThrow(/no space left/i);
    });
    const grown = { name: 'pvc-1', provisioner: LOOP, source: volume.source, sizeBytes: 32 * MIB };
    expect(await storage.expand(grown)).toEqual({ done: true, capacityBytes: 32 * MIB });
    expect(await storage.expand(grown)).toEqual({ done: true, capacityBytes: 32 * MIB });
    await use((directory) => side.write(join(directory, 'large'), large));
  });

  test('publishes a block volume as a raw device', async () => {
    const { storage, volumes } = side;
    const volume = await provision(LOOP, { volumeMode: 'Block' });
    await storage.stage(volume);
    for (let twice = 0; twice < 2; twice += 1) {
      await storage.publish(volume, 'claims/a/disk', { isReadOnly: false });
    }
    expect(await side.describePath(volumes.absolute('claims/a/disk'))).toBe('device');
    expect(await storage.usedBytes(volume, 'claims/a/disk')).toBeUndefined();
    await storage.unpublish(volume, 'claims/a/disk');
    await storage.unstage(volume);
  });

  test('applies the fsGroup of the pod to the volume', async () => {
    const { storage, volumes } = side;
    const volume = await provision(LOCAL_PATH);
    await storage.stage(volume);
    await storage.publish(volume, 'claims/a/data', { isReadOnly: false, group: 2000 });
    expect(await side.describePath(volumes.absolute('claims/a/data'))).toBe('directory 2777 2000');
    await storage.unpublish(volume, 'claims/a/data');
    await storage.unstage(volume);
  });

  test.each([
    ['none.example.com', {}, 'this node has no provisioner "none.example.com"'],
    [
      LOCAL_PATH,
      { volumeMode: 'Block' },
      'volumeMode: Unsupported value: "Block": troupe.dev/local-path provisions directories; use troupe.dev/loop',
    ],
    [
      LOCAL_PATH,
      { from: { volumeHandle: 'other' } },
      'dataSource: troupe.dev/local-path cannot clone a volume',
    ],
    [
      LOCAL_PATH,
      { mountOptions: ['noatime', 'noexec'] },
      'Mount options are not supported by the provisioner but StorageClass has mount options [noatime noexec]',
    ],
    [
      LOOP,
      { accessModes: ['ReadWriteMany'] },
      'accessModes: Unsupported value: "ReadWriteMany": the volume is local to one node',
    ],
    [
      LOOP,
      { parameters: { fsType: 'ntfs' } },
      'parameters.fsType: Unsupported value: "ntfs": supported values: "ext4", "xfs"',
    ],
    [LOOP, { parameters: { colour: 'red' } }, 'parameters.colour: troupe.dev/loop has no such parameter'],
    [LOOP, { sizeBytes: 0 }, 'sizeBytes: must be greater than zero'],
  ])('%s rejects the request %j', async (kind, more, message) => {
    await expect(side.storage.provision(request(kind, more))).rejects.toThrow(message);
    expect(await side.resourcesInUse()).toEqual([]);
  });

  test('creates a missing hostPath without a type, and checks an explicit type', async () => {
    const { storage, volumes } = side;
    const base = volumes.absolute('host');
    const volume = volumeOf('pv-1', { hostPath: { path: `${base}/made`, type: '' } });
    for (const path of ['claims/a/data', 'claims/b/data']) {
      await storage.stage(volume);
      await storage.publish(volume, path, { isReadOnly: false, group: 2000 });
    }
    await side.write(join(volumes.absolute('claims/a/data'), 'file'), 'kept');
    expect(await side.read(`${base}/made/file`)).toBe('kept');
    const file = volumeOf('pv-2', { hostPath: { path: `${base}/made/file`, type: 'File' } });
    await storage.stage(file);
    await storage.publish(file, 'claims/a/file', { isReadOnly: false });
    expect(await side.read(volumes.absolute('claims/a/file'))).toBe('kept');
    const wrong = volumeOf('pv-3', { hostPath: { path: `${base}/made`, type: 'File' } });
    await expect(storage.stage(wrong)).rejects.toThrow(/made is not a file$/);
    await storage.unpublish(file, 'claims/a/file');
    await storage.unstage(file);
    for (const path of ['claims/a/data', 'claims/b/data']) await storage.unpublish(volume, path);
    await storage.unstage(volume);
    expect(await side.read(`${base}/made/file`)).toBe('kept');
  });

  test('reports a missing local path and rejects invalid volume names', async () => {
    const missing = volumeOf('pv-1', { local: { path: '/no/such/place' } });
    await expect(side.storage.stage(missing)).rejects.toThrow('path "/no/such/place" does not exist');
    for (const path of ['../out', '/etc']) {
      await expect(side.storage.provision(request(LOOP, { name: path }))).rejects.toThrow(/is not a path/);
    }
  });
});

describeReal('on the machine', () => {
  let side: Side;
  let programs: string;
  let disk: string | undefined;
  const { PATH } = process.env;
  beforeEach(async () => {
    side = await sides.real!();
    programs = await mkdtemp(join(tmpdir(), 'troupe-programs-'));
  });
  afterEach(async () => {
    process.env.PATH = PATH;
    if (disk !== undefined) await runProgram('losetup', ['--detach', disk]);
    disk = undefined;
    await rm(programs, { recursive: true });
    await side.close();
  });

  /** Replaces NFS mounts with this script, regardless of the machine's NFS support. */
  async function stubNfsMount(script: string): Promise<void> {
    const text = `#!/bin/sh\nPATH=${PATH}\nif [ "$2" = nfs ]; then ${script}; fi\nexec mount "$@"\n`;
    await writeFile(join(programs, 'mount'), text, { mode: 0o755 });
    process.env.PATH = `${programs}:${PATH}`;
  }
  const exported = volumeOf(
    'shared',
    { nfs: { server: '192.0.2.1', path: '/srv' } },
    { mountOptions: ['vers=4.2', 'soft'], accessModes: ['ReadWriteMany'] },
  );

  test('mounts an NFS export once for all pods, with its mount options', async () => {
    const { storage, volumes } = side;
    const callLog = join(programs, 'asked');
    await stubNfsMount(`echo "$@" >> ${callLog}; exec mount --bind ${programs} "$6"`);
    for (let twice = 0; twice < 2; twice += 1) await storage.stage(exported);
    const paths = ['claims/a/data', 'claims/b/data'];
    for (const path of paths) await storage.publish(exported, path, { isReadOnly: false });
    await side.write(join(volumes.absolute(paths[0]!), 'file'), 'shared');
    expect(await side.read(join(volumes.absolute(paths[1]!), 'file'))).toBe('shared');
    for (const path of paths) await storage.unpublish(exported, path);
    await storage.unstage(exported);
    const staged = volumes.absolute('staged/shared');
    expect(await side.read(callLog)).toBe(`-t nfs -o vers=4.2,soft 192.0.2.1:/srv ${staged}\n`);
  });

  test('applies mount options to a local directory and rejects them for a hostPath', async () => {
    const { storage, volumes } = side;
    const more = { mountOptions: ['noexec', 'nosuid'] };
    const local = volumeOf('pv-1', { local: { path: programs } }, more);
    await storage.stage(local);
    for (let twice = 0; twice < 2; twice += 1)
      await storage.publish(local, 'claims/a/data', { isReadOnly: false });
    const target = volumes.absolute('claims/a/data');
    const found = await runProgram('findmnt', ['--noheadings', '--output', 'OPTIONS', '--target', target]);
    expect(found.stdout.split(',')).toEqual(expect.arrayContaining(['noexec', 'nosuid']));
    await storage.unpublish(local, 'claims/a/data');
    await storage.unstage(local);
    const hostPath = volumeOf('pv-2', { hostPath: { path: programs, type: '' } }, more);
    await expect(storage.stage(hostPath)).rejects.toThrow(
      'Mount options are not supported for this volume type',
    );
  });

  test('mounts an image with its mount options', async () => {
    const { storage, volumes } = side;
    const result = await storage.provision({ ...localPath, provisioner: LOOP });
    const exitCodeWith = async (mountOptions: string[]) => {
      const volume = volumeOf('pvc-1', result.done ? result.source : {}, { mountOptions });
      await storage.stage(volume);
      await storage.publish(volume, 'claims/a/data', { isReadOnly: false });
      const script = join(volumes.absolute('claims/a/data'), 'script');
      await writeFile(script, '#!/bin/sh\n', { mode: 0o755 });
      const { exitCode } = await runProgram('sh', ['-c', script]);
      await storage.unpublish(volume, 'claims/a/data');
      await storage.unstage(volume);
      return exitCode;
    };
    expect([await exitCodeWith([]), await exitCodeWith(['noexec'])]).toEqual([0, 126]);
  });

  const localPath = {
    name: 'pvc-1',
    provisioner: LOCAL_PATH,
    parameters: {},
    sizeBytes: 8 * MIB,
    accessModes: [],
    volumeMode: 'Filesystem' as const,
  };

  /** Installs stub programs that log their arguments and succeed. */
  async function stubPrograms(names: readonly string[], callLog: string): Promise<void> {
    for (const name of names) {
      await writeFile(join(programs, name), `#!/bin/sh\necho ${name} "$@" >> ${callLog}\n`, { mode: 0o755 });
    }
    process.env.PATH = `${programs}:${PATH}`;
  }

  test('sets a project quota on a local-path volume if the file system supports it', async () => {
    const callLog = join(programs, 'asked');
    await stubPrograms(['setquota', 'chattr'], callLog);
    const findmntStub = '#!/bin/sh\necho "rw,relatime,prjquota /a disk"\n';
    await writeFile(join(programs, 'findmnt'), findmntStub, { mode: 0o755 });
    const result = await side.storage.provision(localPath);
    const source = result.done ? result.source : {};
    const path = source.local!.path as string;
    await side.storage.expand({ name: 'pvc-1', provisioner: LOCAL_PATH, source, sizeBytes: 32 * MIB });
    const { ino } = await stat(path);
    expect(await side.read(callLog)).toBe(
      [8_192, 32_768]
        .map((size) => `setquota -P ${ino} 0 ${size} 0 0 /a disk\nchattr -p ${ino} +P ${path}\n`)
        .join(''),
    );
  });

  test('expands an XFS volume while a pod uses it, on any kernel', async () => {
    const { storage, volumes } = side;
    const xfsRequest = {
      ...localPath,
      provisioner: LOOP,
      parameters: { 'csi.storage.k8s.io/fstype': 'xfs' },
    };
    await expect(storage.provision({ ...xfsRequest, sizeBytes: 100 * MIB })).rejects.toThrow(
      'mkfs.xfs failed: Filesystem must be larger than 300MB.',
    );
    const result = await storage.provision({ ...xfsRequest, sizeBytes: 320 * MIB });
    const { source } = result as { source: VolumeSource };
    expect(await readdir(dirname(source.local!.path as string))).toEqual(['pvc-1']);
    const volume = volumeOf('pvc-1', source);
    const capacityMibAt = async (path: string) => {
      const { blocks, bsize } = await statfs(volumes.absolute(path));
      return (blocks * bsize) / MIB;
    };
    await storage.stage(volume);
    await storage.publish(volume, 'claims/a/data', { isReadOnly: false });
    expect(await capacityMibAt('claims/a/data')).toBeLessThan(320);
    const named = { name: 'pvc-1', provisioner: LOOP, source };
    const grown = await storage.expand({ ...named, sizeBytes: 640 * MIB });
    expect(grown).toEqual({ done: true, capacityBytes: 640 * MIB });
    expect(await capacityMibAt('claims/a/data')).toBeGreaterThan(500);
    await storage.unpublish(volume, 'claims/a/data');
    await storage.unstage(volume);
    // XFS cannot grow while unmounted, so it grows at the next mount.
    await storage.expand({ ...named, sizeBytes: 960 * MIB });
    await storage.stage(volume);
    expect(await capacityMibAt('staged/pvc-1')).toBeGreaterThan(800);
    await storage.unstage(volume);
  });

  test('detaches leaked loop devices, including those of deleted images', async () => {
    const { storage, volumes } = side;
    const request = { name: 'pvc-1', provisioner: LOOP, parameters: {}, sizeBytes: MIB, accessModes: [] };
    const result = await storage.provision({ ...request, volumeMode: 'Block' });
    const volume = volumeOf('pvc-1', result.done ? result.source : {}, { isBlock: true });
    await storage.stage(volume);
    await storage.publish(volume, 'claims/a/disk', { isReadOnly: false });
    const image = volume.source.local!.path as string;
    await rm(image);
    await volumes.remove('claims');
    expect(await side.resourcesInUse()).toHaveLength(1);
    await detachLoopDevicesBelow(join(image, '../..'));
    expect(await side.resourcesInUse()).toEqual([]);
  });

  /** Creates a loop device that stands in for a physical disk. */
  async function createDisk(sizeBytes: number): Promise<string> {
    const file = join(programs, 'disk');
    await writeFile(file, '');
    await truncate(file, sizeBytes);
    const { stdout, stderr } = await runProgram('losetup', ['--find', '--show', file]);
    expect(stderr).toBe('');
    disk = stdout.trim();
    return disk;
  }
  const onDisk = (path: string, more: object = {}, mountOptions: string[] = []) =>
    volumeOf('disk', { local: { path, ...more } }, { mountOptions });

  test.each([[{}], [{ fsType: 'xfs' }]])('formats a blank disk only once: %j', async (more) => {
    const { storage, volumes } = side;
    const volume = onDisk(await createDisk(320 * MIB), more);
    for (const text of [undefined, 'kept']) {
      for (let twice = 0; twice < 2; twice += 1) await storage.stage(volume);
      const file = join(volumes.absolute('staged/disk'), 'file');
      expect(await side.read(file)).toBe(text);
      await side.write(file, 'kept');
      // Stage it again while it is mounted.
      const again = { ...volume, name: 'again' };
      await storage.stage(again);
      expect(await side.read(join(volumes.absolute('staged/again'), 'file'))).toBe('kept');
      for (const one of [again, volume]) await storage.unstage(one);
    }
  });

  test.each([0, 1 * MIB + 5_000, 63 * MIB + 9])('does not format a disk with data at byte %d', async (at) => {
    const path = await createDisk(64 * MIB);
    const file = await open(path, 'r+');
    await file.write('precious', at);
    await file.sync();
    await expect(side.storage.stage(onDisk(path))).rejects.toThrow(
      `disk ${path} has no file system, but is not empty; it is formatted only if its first and last 8 MiB are zeros`,
    );
    const { buffer } = await file.read(Buffer.alloc(8), 0, 8, at);
    expect(buffer.toString()).toBe('precious');
    await file.close();
  });

  test('does not format a blank disk that is read-only or that blkid fails to probe', async () => {
    const path = await createDisk(64 * MIB);
    await expect(side.storage.stage(onDisk(path, {}, ['ro']))).rejects.toThrow(
      `cannot mount unformatted disk ${path} as we are manipulating it in read-only mode`,
    );
    await writeFile(join(programs, 'blkid'), '#!/bin/sh\necho ambivalent >&2; exit 8\n', { mode: 0o755 });
    process.env.PATH = `${programs}:${PATH}`;
    await expect(side.storage.stage(onDisk(path))).rejects.toThrow(
      `failed to get disk format of disk ${path}: ambivalent`,
    );
    expect((await readFile(join(programs, 'disk'))).equals(Buffer.alloc(64 * MIB))).toBe(true);
  });

  test('reports a missing NFS client', async () => {
    await stubNfsMount('echo "mount.nfs: No such device" >&2; exit 32');
    await expect(side.storage.stage(exported)).rejects.toThrow(
      'mount failed: mount.nfs: No such device; this machine has no NFS client: it needs nfs-common and kernel NFS support',
    );
    await side.storage.unstage(exported);
  });
});

describeReal('the claim of a local volume', () => {
  test('is recorded when it is provisioned and when it is staged, and goes with the volume', async () => {
    const { storage, close } = await sides.real!();
    await using _side = { [Symbol.asyncDispose]: close };
    const request = {
      name: 'pvc-1',
      provisioner: LOCAL_PATH,
      parameters: {},
      sizeBytes: MIB,
      accessModes: ['ReadWriteOnce'],
      volumeMode: 'Filesystem' as const,
    };
    const answer = await storage.provision({ ...request, claim: { namespace: 'shop', name: 'data' } });
    const { source } = answer as { source: VolumeSource };
    const directory = dirname(dirname(source.local!.path as string));
    expect(describeVolumes(directory)).toEqual(['shop/data (pvc-1)']);
    const volume = volumeOf('pvc-1', source, { claim: 'shop/other' });
    await storage.stage(volume);
    expect(describeVolumes(directory)).toEqual(['shop/other (pvc-1)']);
    await storage.unstage(volume);
    await storage.unprovision({ ...request, source });
    expect(await readdir(join(directory, 'claims'))).toEqual([]);
  });
});
