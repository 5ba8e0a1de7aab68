// `--volume-directory`: where the real storage driver puts local-path volumes, and what a reclaim and `down` delete.
import * as fs from 'node:fs';
import { join } from 'node:path';
import { VolumeProblem } from '../../../actors/node/ports/volumes.ts';
import { parseNodeFlags } from '../../../cli/up/node-flags.ts';
import { takeDown } from '../../../daemon/take-down.ts';
import { openStorage } from '../../../drivers/storage/real.ts';
import { checkIsOwn, dataFolder } from '../../../drivers/storage/real-locations.ts';
import { MemoryVolumes } from '../../../drivers/volumes/memory.ts';
import { silentTrace, systemClock } from '../../../messaging/system/index.ts';
import { unmountedPointOf } from '../../../messaging/system/mount-table.ts';

const clock = systemClock();
let root: string;
const at = (path: string) => join(root, path);
beforeEach(() => {
  root = fs.mkdtempSync('/tmp/troupe-volumes-');
  for (const folder of ['state', 'disk/local-path/mine']) fs.mkdirSync(at(folder), { recursive: true });
});
afterEach(() => fs.rmSync(root, { recursive: true }));

const tree = (folder: string) => fs.readdirSync(at(folder), { recursive: true, encoding: 'utf8' }).sort();
const USERS_FILES = ['local-path', 'local-path/mine'];

/** Starts the driver with this flag, and sends one request. Resolves to the path of a provisioned volume. */
async function request(verb: 'provision' | 'unprovision', name: string, flag?: string): Promise<string> {
  const plan = {
    cluster: 'dev',
    node: 'n1',
    bridge: 'none',
    runtime: 'simulated',
    volumeDirectory: flag && at(flag),
  };
  fs.writeFileSync(at('state/up.json'), JSON.stringify(plan));
  const storage = await openStorage({
    directory: at('state/node/persistent'),
    folder: flag && dataFolder(at(flag), plan),
    registry: at('state/node/plugins_registry'),
    volumes: Object.assign(new MemoryVolumes(), {
      absolute: (path: string) => at(`state/node/volumes/${path}`),
    }),
    clock,
    trace: silentTrace,
  });
  const volume = { name, provisioner: 'troupe.dev/local-path', sizeBytes: 1, volumeMode: 'Filesystem' };
  const answer: any = await storage[verb]({
    ...volume,
    accessModes: ['ReadWriteOnce'],
    parameters: {},
  } as any).finally(() => storage.close());
  return answer?.source.local.path;
}

function down(keepVolumes: boolean) {
  const progress = { log: () => {}, step: () => ({ update: () => {}, done: () => {} }) };
  return takeDown({ directory: at('state'), clock, progress, keepData: false, keepVolumes });
}

const FLAGS = [undefined, 'disk', 'other/disk'];

test.each(FLAGS.flatMap((first) => FLAGS.map((second) => [first, second])))(
  'a volume that was created with the flag %s stays in place with the flag %s, and is reclaimed there',
  async (first, second) => {
    const path = await request('provision', 'pvc-1', first);
    const folder = first ? `${first}/troupe-dev-n1` : 'state/node/persistent';
    expect(path).toBe(at(`${folder}/local-path/pvc-1`));
    expect(fs.statSync(at(`${folder}/local-path`)).mode & 0o777).toBe(0o700);
    fs.writeFileSync(join(path, 'file'), 'data');
    expect(await request('provision', 'pvc-1', second)).toBe(path);
    expect(fs.readFileSync(join(path, 'file'), 'utf8')).toBe('data');
    for (const _repeated of [1, 2]) await request('unprovision', 'pvc-1', second);
    expect([tree(`${folder}/local-path`), tree('state/node/persistent/local-path')]).toEqual([[], []]);
  },
);

test('down keeps the volumes, and a later down --volumes erases them and nothing else', async () => {
  const paths = [await request('provision', 'pvc-1', 'disk'), await request('provision', 'pvc-2', 'other')];
  fs.writeFileSync(at('other/troupe-dev-n1/local-path/notes'), '');
  await down(true);
  expect(paths.filter(fs.existsSync)).toEqual(paths);
  await down(false);
  expect(tree('disk')).toEqual(USERS_FILES);
  expect(tree('other/troupe-dev-n1')).toEqual(['local-path', 'local-path/notes']);
  expect(fs.existsSync(at('state'))).toBe(false);
});

test('down removes the empty folders of reclaimed volumes', async () => {
  await request('provision', 'pvc-1', 'disk');
  await request('unprovision', 'pvc-1', 'disk');
  await down(true);
  expect(tree('disk')).toEqual(USERS_FILES);
});

test.each(['reclaim', 'down'])("a %s does not follow the user's own link", async (how) => {
  await request('provision', 'pvc-1');
  fs.symlinkSync(at('disk/local-path/mine'), at('state/node/persistent/local-path/mine'));
  await (how === 'down' ? down(false) : request('unprovision', 'mine', 'disk'));
  expect(tree('disk/local-path')).toEqual(['mine']);
});

test('a volume whose disk is not mounted is not forgotten', async () => {
  const path = await request('provision', 'pvc-1', 'disk');
  fs.renameSync(at('disk'), at('away'));
  await expect(request('unprovision', 'pvc-1', 'disk')).rejects.toThrow('is missing: mount its disk');
  await expect(down(false)).rejects.toThrow('is missing: mount its disk');
  fs.renameSync(at('away'), at('disk'));
  await down(false);
  expect(fs.existsSync(path)).toBe(false);
});

test.each(['has a volume', 'has none', 'has a volume of 0.11'])(
  'no volume is created below the mount point of a disk that %s',
  async (what) => {
    await request('provision', 'pvc-1', 'disk');
    if (what === 'has none') await request('unprovision', 'pvc-1', 'disk');
    if (what.endsWith('0.11')) fs.rmSync(at('state/node/persistent/volume-folder'));
    fs.renameSync(at('disk'), at('away'));
    fs.mkdirSync(at('disk'));
    for (const name of ['pvc-1', 'pvc-2'])
      await expect(request('provision', name, 'disk')).rejects.toThrow('is missing: mount its disk');
    expect(tree('disk')).toEqual([]);
    fs.renameSync(at('away'), at('disk'));
    expect(await request('provision', 'pvc-2', 'disk')).toBe(at('disk/troupe-dev-n1/local-path/pvc-2'));
  },
);

test.each([
  ['/mnt/my data/troupe', '/mnt/my data'],
  ['/srv/troupe', undefined],
  ['/mnt/my database', undefined],
  ['/old/troupe', undefined],
])('the mount point that %s lacks is %s', (path, point) => {
  const fstab =
    'UUID=1 / ext4\n/dev/b\t/mnt/my\\040data/ ext4 nofail\n  /dev/c /srv xfs\n#/dev/d /old ext4\n/swap none swap\n';
  expect(unmountedPointOf(path, fstab, '30 1 8:3 / /srv rw - xfs /dev/c rw\n')).toBe(point);
});

test.each(['/proc', '/nonexistent'])(
  'provisioning fails with the cause if the disk becomes %s',
  async (target) => {
    fs.symlinkSync(target, at('link'));
    const failure = await request('provision', 'pvc-1', 'link/nope').catch((error) => error);
    expect(failure).toBeInstanceOf(VolumeProblem);
    expect(failure.message).toMatch(/^cannot create .*--volume-directory$/);
    expect(tree('state/node/persistent/local-path')).toEqual([]);
  },
);

test('the check of the flag leaves no file', () => {
  parseNodeFlags({ volumeDirectory: at('disk') }, 'up');
  expect(tree('disk')).toEqual(USERS_FILES);
});

test.each([
  ['state/node/volumes', 'inside the state directory'],
  ['link/data', 'inside the state directory'],
  ['file/data', 'file is not a directory'],
  ['proc/nope', 'proc is not writable'],
  ['broken/data', 'broken is a broken link'],
  ['a\nb', 'control character'],
])('the flag refuses %j', (path, reason) => {
  fs.symlinkSync(at('state'), at('link'));
  fs.symlinkSync('/proc', at('proc'));
  fs.symlinkSync(at('nothing'), at('broken'));
  fs.writeFileSync(at('file'), '');
  const parse = (flags: object) => parseNodeFlags(flags, 'up', at('state')).volumeDirectory;
  expect(() => parse({ volumeDirectory: at(path) })).toThrow(reason);
  expect(parse({ volumeDirectory: at('state2/new') })).toBe(at('state2/new'));
  expect(() => parse({ volumeDirectory: at('disk'), runtime: 'simulated' })).toThrow('in memory');
});

test.each([undefined, 'disk'])('another state directory does not use a volume in %s', async (flag) => {
  const path = await request('provision', 'pvc-a', flag);
  const trial = at('trial/node/persistent');
  await expect(checkIsOwn(at('state/node/persistent'), path)).resolves.toBeUndefined();
  await expect(checkIsOwn(trial, at('disk/local-path/mine'))).resolves.toBeUndefined();
  await expect(checkIsOwn(trial, path)).rejects.toThrow(`${path} is a volume of another state directory`);
  fs.mkdirSync(join(trial, 'local-path'), { recursive: true });
  fs.symlinkSync(path, join(trial, 'local-path/pvc-a'));
  await expect(checkIsOwn(trial, path)).resolves.toBeUndefined();
});
