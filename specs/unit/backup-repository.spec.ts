// The configuration of a backup repository, the choice and the retention of its backups, and the upload schedule.
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { backupChecks } from '../../cli/doctor/backup-check.ts';
import { type ClusterPlan, statePaths, writePlan } from '../../daemon/state-directory.ts';
import { backupSeries, scheduleWarnings } from '../../daemon/store/backup-schedule.ts';
import { chooseBackup, expiredBackups, type StoredBackup } from '../../daemon/store/repository/catalogue.ts';
import { readRepositoryConfig } from '../../daemon/store/repository/config.ts';
import { runUploads } from '../../daemon/store/repository/scheduled-uploads.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import type { Clock } from '../../messaging/ports.ts';

const root = fs.mkdtempSync(join(tmpdir(), 'troupe-repository-'));
afterAll(() => fs.rmSync(root, { recursive: true }));
const VALID = 'RESTIC_REPOSITORY=/backups\nRESTIC_PASSWORD=hunter2\n';

function read(text: string, mode = 0o600) {
  fs.writeFileSync(join(root, 'config'), text);
  fs.chmodSync(join(root, 'config'), mode);
  return readRepositoryConfig(join(root, 'config'));
}

test('a password that the configuration accepts means the same to the shell', () => {
  const random = seededRandom(1);
  const pick = (choices: string | string[]) => choices[random.below(choices.length)];
  const accepted = new Map<string, string>();
  for (let round = 0; round < 400; round += 1) {
    const quote = pick(['', '"', "'"]);
    const value = Array.from({ length: 3 }, () => pick('ab1=+/ #$\\"\'~é*')).join('');
    const line = `${pick(['', 'export '])}RESTIC_PASSWORD=${quote}${value}${quote}`;
    try {
      accepted.set(line, read(`# Backups\nRESTIC_REPOSITORY=/backups\n${line}`).secrets.RESTIC_PASSWORD!);
    } catch (error) {
      expect(error).toMatchObject({ code: 'SETUP' });
    }
  }
  const input = [...accepted.keys()].map((line) => `${line}\nprintf '%s\\n' "$RESTIC_PASSWORD"\n`).join('');
  expect(accepted.size).toBeGreaterThan(100);
  expect(execFileSync('sh', { input, encoding: 'utf8' }).split('\n')).toEqual([...accepted.values(), '']);
});

test.each([
  ['hunter2', "line 1 must have the form NAME='value'"],
  [`${VALID}RESTIC_PASSWORD=hunter2`, 'it sets RESTIC_PASSWORD twice'],
  [`${VALID}RESTIC_PASSWORD_COMMAND=hunter2`, 'RESTIC_PASSWORD_COMMAND does not apply'],
  [VALID.replace('/backups', 's3:http://a:hunter2@localhost/b'), 'RESTIC_REPOSITORY must be'],
  [
    VALID.replace('/backups', 's3:http://localhost/b'),
    'it lacks AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY',
  ],
  [
    `${VALID.replace('/backups', 'sftp:a@localhost:b')}SSH_KEY_FILE=hunter2\nSSH_KNOWN_HOSTS_FILE=b`,
    'absolute path',
  ],
])('the configuration %j is refused without its password', (text, cause) => {
  expect(() => read(text)).toThrow(cause);
  expect(() => read(text)).not.toThrow('hunter2');
});

test('the configuration must be private, and may come from Windows', () => {
  expect(() => read(VALID, 0o644)).toThrow('other users can access it');
  expect(read(`\uFEFF${VALID.replaceAll('\n', '\r\n')}`)).toEqual(read(VALID));
});

function stored(id: string, labels: Partial<StoredBackup> = {}): StoredBackup {
  return { id, name: id, cluster: 'dev', clusterUid: 'one', schedule: 'n1', takenAt: 0, ...labels };
}

test('"latest" never chooses between two clusters', () => {
  const all = [
    stored('c', { cluster: 'prod', clusterUid: 'two' }),
    stored('b', { schedule: 'n2' }),
    stored('a'),
  ];
  expect([chooseBackup(all, 'latest', 'dev').id, chooseBackup(all, 'a').id]).toEqual(['b', 'a']);
  expect(() => chooseBackup(all, 'latest')).toThrow('several clusters');
  expect(() => chooseBackup(all, 'latest', 'test')).toThrow('no backup of cluster "test"');
  const reinstalled = [stored('d', { clusterUid: 'three' }), ...all];
  expect(() => chooseBackup(reinstalled, 'latest', 'dev')).toThrow(/IDs:\n {2}b .*\n {2}d .*three/);
});

test('a schedule expires only its own backups, and keeps the newest complete one', () => {
  const others = [{ schedule: undefined }, { schedule: 'n2' }, { clusterUid: 'two' }].map((one) =>
    stored('x', one),
  );
  const all = [stored('c', { isIncomplete: true }), stored('b'), stored('a'), ...others];
  const expired = (added: StoredBackup, retention: number) =>
    expiredBackups(all, added, retention).map(({ id }) => id);
  expect(expired(stored('d'), 2)).toEqual(['b', 'a']);
  expect(expired(stored('d', { isIncomplete: true }), 1)).toEqual(['c', 'a']);
  expect(expired(all[0]!, 3)).toEqual([]);
});

test('a failed upload is reported and retried each minute, and a successful one is not repeated', async () => {
  const backups = {
    intervalMs: 3_600_000,
    retention: 1,
    keys: false,
    streams: true,
    repositoryConfig: join(root, 'none'),
  };
  const plan = { cluster: 'dev', node: 'n1', bridge: 'b', backups } as ClusterPlan;
  const paths = statePaths(root);
  const name = 'dev@n1-19700101T000000Z.backup';
  writePlan(paths, plan);
  fs.mkdirSync(paths.backups);
  fs.writeFileSync(join(paths.backups, name), '');
  const runFor100s = async (fails: boolean) => {
    let now = 0;
    const stop = new AbortController();
    const sleep = async (ms: number) => {
      now += ms;
      if (now > 100_000) stop.abort();
    };
    const attempts: string[] = [];
    const upload = async (file: string) => {
      attempts.push(basename(file));
      if (fails) throw new Error('connection refused');
      return [];
    };
    const clock = { now: () => now, sleep } as unknown as Clock;
    await runUploads(backupSeries(paths, plan)!, { clock, signal: stop.signal, log: () => {}, upload });
    return [attempts, JSON.stringify((await backupChecks(root, now))[1])];
  };
  expect(await runFor100s(true)).toEqual([[name, name], expect.stringContaining('connection refused')]);
  expect(await runFor100s(false)).toEqual([[name], expect.stringContaining('"ok"')]);
  expect(await runFor100s(false)).toEqual([[], expect.stringContaining('"ok"')]);
  expect((await backupChecks(root, 7_200_000))[1]!.found).toBe(
    'overdue: the latest in the repository was taken at 1970-01-01T00:00:00Z',
  );
  expect(scheduleWarnings(backups)).toEqual([expect.stringMatching(/not uploaded: .* it does not exist/)]);
});
