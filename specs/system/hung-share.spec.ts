// The real volume adapters on a FUSE share that hangs. Nothing runs beside it, since the whole machine sees the mount.
import { mkdir, mkdtemp, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { type InternalStorage, LOCAL_PATH, LOOP, type NodeVolume } from '../../actors/node/ports/storage.ts';
import type { Volumes } from '../../actors/node/ports/volumes.ts';
import { checkAnswers, findHungShares, SHARE_LIMITS } from '../../drivers/files/real-shares.ts';
import { openStorage } from '../../drivers/storage/real.ts';
import { openVolumes } from '../../drivers/volumes/real.ts';
import { silentTrace, systemClock } from '../../messaging/system/index.ts';
import { mount, mountsBelow, unmountAll } from '../../messaging/system/mounts.ts';
import { allProcesses, commandLine } from '../../messaging/system/processes.ts';
import { injectLimits } from '../support/limits.ts';
import { until } from '../support/real-cluster.ts';
import { mountShare, type Share } from '../support/share.ts';

const USE = { isReadOnly: false, group: 2000 };
let root: string;
let share: Share;
let volumes: Volumes;
let storage: InternalStorage;

beforeEach(async () => {
  root = await mkdtemp('/tmp/troupe-share-');
  share = await mountShare(root);
  volumes = await openVolumes(`${root}/volumes`);
  const places = { directory: `${root}/own`, folder: `${share.path}/troupe-a`, registry: `${root}/registry` };
  storage = await openStorage({ ...places, volumes, clock: systemClock(), trace: silentTrace });
});

afterEach(async () => {
  storage.close();
  await resume();
  await share.remove();
  await unmountAll(root);
  await rm(root, { recursive: true });
});

function hang(): void {
  injectLimits(SHARE_LIMITS, { answerMs: 2_000, recheckMs: 500 });
  share.hang();
}

async function resume(): Promise<void> {
  injectLimits(SHARE_LIMITS, { answerMs: 60_000 });
  share.resume();
  await until('the share answers', () => checkAnswers(share.path).catch(() => undefined));
}

const volumeOf = (name: string, source: object) =>
  ({ name, source, isBlock: false, mountOptions: [], accessModes: [] }) as unknown as NodeVolume;

function requestOf(name: string, provisioner: string): any {
  const modes = { accessModes: ['ReadWriteOnce'], volumeMode: 'Filesystem' };
  return { name, provisioner, parameters: {}, source: {}, sizeBytes: 2 ** 24, ...modes };
}

test('a hung share is found through a volume or a host path, and until it answers again', async () => {
  const find = (...paths: string[]) => findHungShares(`${root}/volumes`, paths);
  const hung = [expect.stringMatching(/exported-.* \(fuse/)];
  hang();
  expect(await find('/etc')).toEqual([]);
  expect(await find(`${share.path}/data`)).toEqual(hung);
  expect(await find()).toEqual(hung);
  await resume();
  expect(await find()).toEqual([]);
  await storage.publish(volumeOf('local', { local: { path: share.path } }), 'claims/a/data', USE);
  hang();
  expect(await find()).toEqual(hung);
}, 60_000);

test('each call on a hung share fails with the cause, and works when the share returns', async () => {
  const { path } = share;
  const local = volumeOf('local', { local: { path: `${path}/local` } });
  await mkdir(`${path}/local`);
  await symlink(path, `${root}/link`);
  await storage.publish(local, 'claims/a/data', USE);
  await storage.provision(requestOf('old', LOCAL_PATH));
  await storage.provision(requestOf('small', LOOP));
  const image = (await storage.provision(requestOf('image', LOOP))) as { source: object };
  const calls: Record<string, () => Promise<unknown>> = {
    untyped: () => volumes.checkHostPath(path, ''),
    link: () => volumes.checkHostPath(`${root}/link/new`, 'DirectoryOrCreate'),
    file: () => volumes.checkHostPath(`${path}/file`, 'FileOrCreate'),
    subPath: () => volumes.bind(path, 'a/b', 'pods/a/parts/0'),
    subPathOfClaim: () => volumes.bind(volumes.absolute('claims/a/data'), 'c', 'pods/a/parts/1'),
    mountPoint: () => volumes.createMountPoint('pods/a/point', `${path}/source`),
    stageHostPath: () => storage.stage(volumeOf('host', { hostPath: { path } })),
    stageImage: () => storage.stage(volumeOf('image', image.source)),
    fsGroup: () => storage.publish(local, 'claims/a/data', USE),
    stats: () => storage.stats!(local, 'claims/a/data'),
    isMissing: () => storage.isMissingAsync!(`${path}/missing`),
    provision: () => storage.provision(requestOf('new', LOCAL_PATH)),
    provisionImage: () => storage.provision(requestOf('new', LOOP)),
    expand: () => storage.expand({ ...requestOf('small', LOOP), sizeBytes: 2 ** 25 }),
    unprovision: () => storage.unprovision(requestOf('old', LOCAL_PATH)),
  };
  hang();
  const outcomes = Object.entries(calls).map(
    async ([name, call]) => `${name}: ${await call().catch(String)}`,
  );
  expect((await Promise.all(outcomes)).filter((text) => !text.includes('does not respond'))).toEqual([]);
  await resume();
  for (const call of Object.values(calls)) await call();
  await writeFile(`${volumes.absolute('pods/a/parts/0')}/written`, '');
  expect(await readdir(`${path}/a/b`)).toEqual(['written']);
  expect(await readdir(`${path}/troupe-a/local-path`)).toEqual(['new']);
  await storage.unstage(volumeOf('image', image.source));
});

test('one process asks for any number of callers, and another share stays usable', async () => {
  const other = await mountShare(root);
  injectLimits(SHARE_LIMITS, { answerMs: 60_000 });
  share.hang();
  const checks = Array.from({ length: 50 }, (_, n) => volumes.checkHostPath(`${share.path}/${n}`, ''));
  await volumes.checkHostPath(`${other.path}/new`, 'DirectoryOrCreate').finally(other.remove);
  const asking = allProcesses().filter((pid) => commandLine(pid).at(-1)?.startsWith(`${share.path}/`));
  share.resume();
  await Promise.all(checks);
  expect(asking).toHaveLength(1);
});

test('a network volume is unmounted while its server hangs, and keeps its data', async () => {
  const volume = volumeOf('nfs', { nfs: { server: 'unused.invalid', path: '/' } });
  await mount('--mkdir', '--bind', share.path, volumes.absolute('staged/nfs'));
  await storage.publish(volume, 'claims/a/data', USE);
  await volumes.bind(volumes.absolute('claims/a/data'), 'kept', 'pods/a/parts/0');
  hang();
  const blocked = readdir(volumes.absolute('claims/a/data'));
  await expect(storage.publish(volume, 'claims/b/data', USE)).rejects.toThrow('does not respond');
  expect(await storage.isPublished('claims/a/data')).toBe(true);
  await volumes.remove('pods/a');
  await storage.unpublish(volume, 'claims/a/data');
  await storage.unstage(volume);
  expect(await mountsBelow(`${root}/volumes`)).toEqual([`${root}/volumes`, volumes.absolute('memory')]);
  await resume();
  expect(await blocked).toEqual(['kept', 'troupe-a']);
});

test('an emptyDir is measured and deleted while a share inside it hangs', async () => {
  const folder = volumes.absolute('pods/a/data');
  await mount('--mkdir', '--bind', share.path, `${folder}/bucket`);
  await writeFile(`${folder}/own`, Buffer.alloc(100_000, 1));
  await writeFile(`${share.path}/kept`, '');
  hang();
  expect(await volumes.usageBytes('pods/a/data')).toBeGreaterThan(100_000);
  await volumes.remove('pods/a');
  await resume();
  expect([await volumes.list('pods'), await readdir(share.path)]).toEqual([[], ['kept', 'troupe-a']]);
});
