// A cluster's backups in a restic repository on a real S3 server: manual and scheduled ones, a sick repository, and
// restores that are killed. With KILLS=all, a restore is killed at each of its steps.
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { backupChecks } from '../../cli/doctor/backup-check.ts';
import { storeKey } from '../../daemon/nats-server/encryption.ts';
import { readBackup } from '../../daemon/store/backup-file.ts';
import { readCheckpoint } from '../../daemon/store/checkpoint.ts';
import { readRepositoryConfig } from '../../daemon/store/repository/config.ts';
import { BackupRepository } from '../../daemon/store/repository/repository.ts';
import { downloadBackup } from '../../daemon/store/repository/transfers.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { accountClient } from '../support/application-client.ts';
import { type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';
import { BACKUP_PASSWORD, type S3Server, startS3 } from '../support/s3-server.ts';

jest.setTimeout(1_200_000);
const root = fs.mkdtempSync('/tmp/troupe-offsite-');
const at = (name: string) => join(root, name);
const CONFIG = `--repository-config ${at('config')}`;
let s3: S3Server;
let cluster: RealCluster;
let manual: string;

const run = (line: string, directory = cluster.directory, env = {}) =>
  troupe([...line.split(' '), '--cluster', 'spec', '--directory', directory], undefined, {
    TMPDIR: at('tmp'),
    ...env,
  });

async function must(line: string, directory?: string): Promise<string> {
  const { code, stdout, stderr } = await run(line, directory);
  if (code !== 0) throw new Error(`troupe ${line}: ${code}\n${stdout}${stderr}`);
  return stdout + stderr;
}

/** The names of the files, newest first. */
const listed = async (): Promise<string[]> =>
  JSON.parse(await s3.onBackups('snapshots', '--no-lock', '--json'))
    .map(({ paths }: any) => basename(paths[0]))
    .reverse();
const logged = (text: string) =>
  fs.readFileSync(join(cluster.directory, 'up.log'), 'utf8').split(text).length - 1;
const uploadCheck = async () => JSON.stringify((await backupChecks(cluster.directory, Date.now()))[1]);

beforeAll(async () => {
  fs.mkdirSync(at('tmp'));
  s3 = await startS3(at('s3'));
  s3.writeConfig(at('config'));
  await s3.onBackups('init');
  cluster = await startRealCluster({ runtime: 'simulated' });
  const { server } = JSON.parse(fs.readFileSync(join(cluster.directory, 'context.json'), 'utf8'));
  await using apps = await accountClient(join(cluster.directory, 'nats'), [server]);
  await apps.streams.add({ name: 'ORDERS', subjects: ['orders'] });
  await apps.js.publish('orders', randomBytes(500_000));
  manual = /as backup (\w{8})/.exec(await must(`backup ${at('büro.backup')} --keys ${CONFIG}`))![1]!;
});

afterAll(async () => {
  await s3?.[Symbol.asyncDispose]();
  // `troupe down` keeps them.
  if (cluster) fs.rmSync(join(cluster.directory, 'backups'), { recursive: true, force: true });
  expect(await cluster?.remove().finally(() => fs.rmSync(root, { recursive: true }))).toEqual([]);
});

test('restic alone gets the file back', async () => {
  await s3.onBackups('restore', manual, '--target', at('plain'));
  expect(fs.readFileSync(at('plain/büro.backup')).equals(fs.readFileSync(at('büro.backup')))).toBe(true);
});

test.each([
  [
    { RESTIC_PASSWORD: 'other' },
    /^error: reading the repository s3:\S+ failed: [^{]*wrong password[^\n]*\n$/im,
  ],
  [{ AWS_SECRET_ACCESS_KEY: '' }, /it lacks AWS_SECRET_ACCESS_KEY/],
])('a restore with %j names the cause, and creates nothing', async (changes, cause) => {
  const { stderr } = await run(
    `restore latest --repository-config ${s3.writeConfig(at('wrong'), changes)}`,
    at('none'),
  );
  expect([stderr, fs.existsSync(at('none'))]).toEqual([expect.stringMatching(cause), false]);
});

test('nothing is uploaded with a password that nodes get', async () => {
  await cluster.troupe(
    'create',
    'secret',
    'generic',
    'restic',
    `--from-literal=RESTIC_PASSWORD=${BACKUP_PASSWORD}\n`,
  );
  await cluster.client.create({
    apiVersion: 'snapshot.storage.k8s.io/v1',
    kind: 'VolumeSnapshotClass',
    metadata: { name: 'offsite' },
    driver: 'troupe.dev/local-path',
    deletionPolicy: 'Retain',
    parameters: { repository: at('volumes'), secret: 'default/restic' },
  } as never);
  const { code, stderr } = await run(`backup ${at('shared.backup')} ${CONFIG}`);
  await cluster.client.delete('volumesnapshotclasses', 'offsite');
  await cluster.client.delete('secrets', 'restic');
  expect([code, stderr]).toEqual([1, expect.stringContaining('"offsite" has the same password')]);
  expect(fs.readdirSync(at('s3/cluster/snapshots'))).toHaveLength(1);
});

test('an unreadable snapshot stops "latest", but not an ID', async () => {
  const damaged = at(`s3/cluster/snapshots/${'ab'.repeat(32)}`);
  fs.writeFileSync(damaged, randomBytes(300));
  try {
    expect((await run(`restore latest ${CONFIG}`, at('none'))).stderr).toContain('abababab is unreadable');
    expect(await must(`backup verify ${manual} ${CONFIG}`)).toContain(`backup ${manual} is valid`);
  } finally {
    fs.rmSync(damaged);
  }
});

test('a killed restore from a read-only repository is finished by running it again', async () => {
  await using readOnly = await startS3(at('s3'), '127.0.0.1', '--read-only');
  fs.writeFileSync(at('key'), 'k'.repeat(32), { mode: 0o600 });
  const remote = `latest --repository-config ${readOnly.writeConfig(at('read-only'))}`;
  const { keys, records } = await readBackup(at('büro.backup'));
  const NODE_OPTIONS = `--require ${resolve('specs/support/kill-at-step.cjs')}`;
  const wasKilled = async (source: string, KILL_AT: string) => {
    const directory = fs.mkdtempSync(at('new-'));
    const nats = join(directory, 'nats');
    const line = `restore ${source} --yes --encryption-key-file ${at('key')}`;
    const first = await run(line, directory, { NODE_OPTIONS, KILL_AT });
    if (first.code === 0) return false;
    const step = /killed before .*/.exec(first.stderr)![0];
    const second = await run(line, directory);
    // At the last step the stream is complete, so it is kept.
    const restored = step.endsWith('first-restore') ? 'records' : '1 stream with 1 message';
    expect([step, second]).toMatchObject([step, { code: 0, stdout: expect.stringContaining(restored) }]);
    expect([step, storeKey(nats)?.file, fs.readdirSync(at('tmp'))]).toEqual([step, at('key'), []]);
    expect(fs.readFileSync(join(nats, 'trust.json'), 'utf8')).toBe(keys!['nats/trust.json']);
    const checkpoint = JSON.stringify(await readCheckpoint(nats, 'spec'));
    expect(records.filter(({ key }) => !checkpoint.includes(key))).toEqual([]);
    expect([step, spawnSync('pgrep', ['-af', directory], { encoding: 'utf8' }).stdout]).toEqual([step, '']);
    return true;
  };
  expect(await wasKilled(remote, 'spawn .* dump')).toBe(true);
  if (process.env.KILLS === 'all') {
    let step = 1;
    while (await wasKilled(at('büro.backup'), String(step))) step += 1;
    console.log(`The restore was killed at ${step - 1} steps.`);
  } else
    for (const step of ['encryption.json$', 'access.json$', 'rm .*pending.backup$'])
      expect(await wasKilled(at('büro.backup'), step)).toBe(true);
});

test('a schedule rotates only its own uploads, and the state directory never has the password', async () => {
  await must('stop');
  await must(`up -d --backup-interval 12s --backup-retention 1 --backup-repository-config ${at('config')}`);
  await until('a backup is uploaded', () => logged(' uploaded ') >= 1 || undefined, 120_000);
  const first = /uploaded \S+\/(\S+)/.exec(fs.readFileSync(join(cluster.directory, 'up.log'), 'utf8'))![1];
  await until('another is uploaded', () => logged(' uploaded ') >= 2 || undefined, 120_000);
  const names = await listed();
  expect([names[0], names.includes(first!), names.at(-1)]).toEqual([
    expect.stringMatching(/^spec@n1-/),
    false,
    'büro.backup',
  ]);
  expect(spawnSync('grep', ['-rlF', BACKUP_PASSWORD, cluster.directory], { encoding: 'utf8' }).stdout).toBe(
    '',
  );
});

test('a trial with the same node name makes "latest" ambiguous, and neither cluster rotates the backups of the other', async () => {
  const trial = at('trial');
  await must(`backup ${at('trial.backup')}`);
  await must(`restore ${at('trial.backup')} --yes`, trial);
  await must(`backup ${at('later.backup')} ${CONFIG}`);
  await must('stop');
  const ofOriginal = await listed();
  try {
    const schedule = `--backup-interval 12s --backup-retention 1 --backup-repository-config ${at('config')}`;
    await must(`up -d --runtime simulated --node n1 ${schedule}`, trial);
    const hasUploaded = () =>
      fs.readFileSync(join(trial, 'up.log'), 'utf8').includes(' uploaded ') || undefined;
    await until('the trial uploads', hasUploaded, 120_000);
  } finally {
    await must('down --yes', trial);
  }
  expect(fs.readdirSync(trial)).toEqual(['backups']);
  const [ofTrial, ...others] = await listed();
  expect(others).toEqual(expect.arrayContaining(ofOriginal));
  expect((await run(`backup verify latest ${CONFIG}`)).stderr).toContain('"latest" is ambiguous');
  // A restore in place begins an epoch too, and the schedule still owns its earlier uploads.
  await must(`restore ${at('later.backup')} --yes`);
  await must('up -d');
  const uploads = logged(' uploaded ');
  await until('the original uploads', () => logged(' uploaded ') >= uploads + 2 || undefined, 120_000);
  const left = (await listed()).filter((name) => name === ofTrial || ofOriginal.includes(name));
  expect(left).toEqual([ofTrial, 'later.backup', 'büro.backup']);
});

test('a schedule deletes nothing from a damaged repository, and doctor says so', async () => {
  const packs = fs
    .readdirSync(at('s3/cluster/data'), { recursive: true })
    .map((name) => at(`s3/cluster/data/${name}`));
  for (const pack of packs)
    if ((fs.statSync(pack, { throwIfNoEntry: false })?.size ?? 0) > 100_000) fs.rmSync(pack);
  await until(
    'doctor warns',
    async () => (await uploadCheck()).includes('restic check failed') || undefined,
    120_000,
  );
  await must('stop');
  expect((await listed()).length).toBeGreaterThanOrEqual(3);
  const { code, stderr } = await run(`restore ${manual} ${CONFIG}`, at('none'));
  expect([code, stderr, fs.existsSync(at('none'))]).toEqual([
    1,
    expect.stringContaining(`downloading backup ${manual} failed`),
    false,
  ]);
});

test('both directions report their progress', async () => {
  const lines: string[] = [];
  const transfer = {
    clock: systemClock(),
    warn: () => {},
    step: { update: (line: string) => lines.push(line) },
  };
  const repository = new BackupRepository(readRepositoryConfig(at('config')), transfer);
  const content = randomBytes(40 * 2 ** 20);
  fs.writeFileSync(at('large'), content);
  const { id } = await repository.upload(at('large'), {
    cluster: 'large',
    clusterUid: 'u',
    takenAt: Date.now(),
  });
  await using download = await downloadBackup(repository, {
    selector: id,
    cluster: undefined,
    temporaryDirectory: root,
  });
  expect(fs.readFileSync(download.path).equals(content)).toBe(true);
  expect(lines.join('\n')).toMatch(/uploading to \S+: \d+%.*downloading backup \w+: 20 MiB/s);
});
