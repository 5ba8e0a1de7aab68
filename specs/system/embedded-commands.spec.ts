// The troupe command on the directory of an embedded cluster, and copies of that directory.
import { execFileSync } from 'node:child_process';
import { mkdtemp, rm, symlink } from 'node:fs/promises';
import { startNatsServer } from '../../daemon/nats-server/index.ts';
import { type Cluster, startCluster } from '../../index.ts';
import { busybox, troupe } from '../support/real-cluster.ts';

let home: string;

beforeEach(async () => {
  home = await mkdtemp('/tmp/troupe-spec-');
});
afterEach(() => rm(home, { recursive: true }));

const start = (name: string) =>
  startCluster({ cluster: 'shop', nats: 'embedded', directory: `${home}/${name}` });
const command = (name: string, ...args: string[]) => troupe([...args, '--directory', `${home}/${name}`]);
const write = (cluster: Cluster, plan: string) =>
  cluster.resource('configmaps').apply({ metadata: { name: 'settings' }, data: { plan } });
const read = async (cluster: Cluster) => (await cluster.resource('configmaps').get('settings')).data?.plan;

test('commands reach the cluster, and its backup restores in place and into a new directory', async () => {
  await using cluster = await start('a');
  await write(cluster, 'saved');
  await cluster.apply(busybox('web', ['sleep', '600']));
  expect((await command('typo', 'get', 'pods')).stderr).toContain(`no cluster runs in ${home}/typo`);
  await symlink('a', `${home}/link`);
  expect(await command('link', 'get', 'pods', '-o', 'name')).toMatchObject({ stdout: 'pod/web\n' });
  expect((await troupe(['describe', 'cm/settings', '--context-file', `${home}/a`])).stdout).toContain(
    'saved',
  );
  for (const args of [
    ['why', 'web'],
    ['volume', 'snapshots'],
    ['backup', `${home}/saved`],
  ])
    expect([args, await command('a', ...args)]).toEqual([args, expect.objectContaining({ code: 0 })]);
  await write(cluster, 'later');
  expect((await command('a', 'restore', `${home}/saved`)).stderr).toContain('is in use');
  await cluster.close({ keepContainers: true });
  for (const name of ['a', 'new']) {
    expect(await command(name, 'restore', `${home}/saved`, '--yes')).toEqual(
      expect.objectContaining({ code: 0, stdout: expect.stringContaining('start your program') }),
    );
    await using restored = await start(name);
    expect(await read(restored)).toBe('saved');
  }
}, 240_000);

test('a copy has a store of its own beside the running original', async () => {
  await using original = await start('a');
  await write(original, 'original');
  execFileSync('cp', ['-a', 'a', 'b'], { cwd: home });
  expect((await command('b', 'get', 'pods')).stderr).toContain('is not running');
  await expect(startNatsServer({ directory: `${home}/b` })).rejects.toThrow('address already in use');
  await using copy = await start('b');
  await write(copy, 'copy');
  await expect(copy.close({ keepContainer: true } as object)).rejects.toThrow('keepContainer: unknown');
  expect([await read(original), await read(copy)]).toEqual(['original', 'copy']);
}, 120_000);
