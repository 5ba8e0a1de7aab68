// What a cluster without backup flags saves, what it says about the rest, and a backup that cannot save a stream.
import * as fs from 'node:fs';
import { join } from 'node:path';
import { readKeyFile } from '../../daemon/nats-server/encryption.ts';
import { readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { readBackup, writeBackup } from '../../daemon/store/backup-file.ts';
import { natsObject, stateOf } from '../support/jetstream-objects.ts';
import { type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';

const root = fs.mkdtempSync('/tmp/troupe-default-backups-');
const key = join(root, 'key');
let cluster: RealCluster;

beforeAll(async () => {
  fs.writeFileSync(key, 'k'.repeat(32), { mode: 0o600 });
  cluster = await startRealCluster({ runtime: 'simulated', flags: ['--encryption-key-file', key] });
  await cluster.client.create(natsObject('Stream', 'orders', { subjects: ['orders.>'] }));
  await until(
    'the stream is ready',
    async () => stateOf(await cluster.client.get('natsstreams', 'orders')) === 'Ready' || undefined,
  );
}, 200_000);

afterAll(async () => {
  const left = await cluster?.remove();
  fs.rmSync(root, { recursive: true, force: true });
  expect(left).toEqual([]);
}, 200_000);

const run = (...args: string[]) => troupe([...args, '--directory', cluster.directory]);

test('a backup that lacks a stream leaves the earlier file, and is not valid if it is forced', async () => {
  const [file, context, creds] = ['dev.backup', 'context.json', 'copy.creds'].map((name) =>
    join(root, name),
  ) as [string, string, string];
  expect(await run('backup', file)).toMatchObject({ code: 0 });
  const good = fs.readFileSync(file);
  // Credentials that are not beside the cluster's keys cannot read the application account's streams.
  const own = JSON.parse(fs.readFileSync(statePaths(cluster.directory).context, 'utf8'));
  fs.copyFileSync(own.creds, creds);
  fs.writeFileSync(context, JSON.stringify({ ...own, creds }), { mode: 0o600 });
  const remote = (...flags: string[]) => troupe(['backup', file, '--context-file', context, ...flags]);

  expect(await remote()).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/was not written: .*"orders"/),
  });
  expect(fs.readFileSync(file)).toEqual(good);
  expect(await run('backup', 'verify', file)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('is valid'),
  });

  expect(await remote('--allow-incomplete')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('name another file'),
  });
  expect(fs.readFileSync(file)).toEqual(good);
  fs.rmSync(file);
  expect((await run('backup', 'verify', file)).stderr).toContain(`cannot read ${file}: no such file`);

  const gap = expect.stringMatching(/^incomplete: .*"orders"/m);
  for (const flags of [
    ['--allow-incomplete'],
    ['--allow-incomplete'],
    ['--expiry', '{"writer":"a","expiresAt":1}'],
  ]) {
    expect(await remote(...flags)).toMatchObject({ code: 0, stderr: gap });
    const verified = await run('backup', 'verify', file);
    expect(verified).toMatchObject({
      code: 1,
      stdout: expect.stringContaining('is incomplete'),
      stderr: gap,
    });
  }
}, 200_000);

test('the objects are saved with the key of the store, and doctor names the stream that is not', async () => {
  const folder = join(cluster.directory, 'default-backups');
  const find = () =>
    (fs.existsSync(folder) ? fs.readdirSync(folder) : []).find((name) => name.endsWith('.backup'));
  const file = join(folder, await until('a backup exists', find, 150_000));
  expect((await troupe(['backup', 'verify', file, '--directory', root])).stderr).toContain('it is encrypted');
  expect(await run('backup', 'verify', file)).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('holds only objects, and lacks these streams: "orders"'),
  });
  expect((await run('restore', 'latest')).stderr).toContain(`pass '${file}'`);
  expect(readPlan(statePaths(cluster.directory))!.backups).toBeUndefined();
  const { stdout } = await run('doctor', '--cluster', 'spec');
  expect(stdout).toMatch(new RegExp(`^ok +backups .*the latest is ${file}`, 'm'));
  expect(stdout).toMatch(/^WARNING +stream backups .*in no scheduled backup: "orders"/m);
}, 200_000);

test('a restore that lacks a stream restores the rest, names it and fails', async () => {
  const [whole, partial] = [join(root, 'whole.backup'), join(root, 'partial.backup')];
  expect(await run('backup', whole)).toMatchObject({ code: 0 });
  const gaps = ['the backup lacks stream "lost"'];
  await writeBackup(partial, { ...(await readBackup(whole, readKeyFile(key))), streams: [], gaps });
  await cluster.client.patch('natsstreams', 'orders', { spec: { deletionPolicy: 'Delete' } });
  expect(await cluster.troupe('delete', 'natsstream', 'orders')).toMatchObject({ code: 0 });
  await cluster.client.create(natsObject('Stream', 'later', { subjects: ['orders.>'] }));
  await until(
    'the stream is ready',
    async () => stateOf(await cluster.client.get('natsstreams', 'later')) === 'Ready' || undefined,
  );
  expect(await run('stop')).toMatchObject({ code: 0 });

  for (const [file, missing] of [
    [whole, /^error: the restore is incomplete.*"orders".* overlap those of stream "later"/ms],
    [partial, /^error: the restore is incomplete.*lacks stream "lost"/ms],
  ] as const) {
    const { code, stdout, stderr } = await run('restore', file, '--yes');
    expect([code, stdout, stderr]).toEqual([
      1,
      expect.stringMatching(/^restored \d+ records/),
      expect.stringMatching(missing),
    ]);
    expect(stderr).toContain('To undo this restore');
  }
  expect(await run('restore', partial, '--dry-run')).toMatchObject({ code: 1 });
  expect(await run('restore', partial, '--yes', '--no-streams')).toMatchObject({ code: 0 });
}, 200_000);
