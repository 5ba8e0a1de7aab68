// The configuration of a backup repository, the choice and the retention of its backups, and the upload schedule.
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import {
  readWriter,
  recallWriter,
  saveWriter,
  withTwin,
} from '../../actors/node/drivers/storage/real-snapshots/writer-file.ts';
import { backupChecks } from '../../cli/doctor/backup-check.ts';
import { type ClusterPlan, readPlan, statePaths, writePlan } from '../../daemon/state/state-directory.ts';
import { writeBackup } from '../../daemon/store/backup-file.ts';
import { type BackupSeries, backupSeries, scheduleWarnings } from '../../daemon/store/backup-schedule.ts';
import { recordFormerSchedule } from '../../daemon/store/former-schedule.ts';
import { clusterKey } from '../../daemon/store/object-stream.ts';
import {
  backupsIn,
  chooseBackup,
  expiredBackups,
  type OwnUploads,
  type StoredBackup,
  tagsOf,
  withUpload,
} from '../../daemon/store/repository/catalogue.ts';
import { readRepositoryConfig } from '../../daemon/store/repository/config.ts';
import { BackupRepository } from '../../daemon/store/repository/repository.ts';
import { runUploads, uploadScheduled } from '../../daemon/store/repository/scheduled-uploads.ts';
import { encode } from '../../messaging/envelope.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import type { Clock } from '../../messaging/ports.ts';
import { CHANGES_OF_MACHINE, disguiseCopy, fakeMachine } from '../support/fake-machine.ts';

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
  return { id, name: id, cluster: 'dev', clusterUid: 'one', epoch: 0, schedule: 'n1', takenAt: 0, ...labels };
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
    expiredBackups(all, added, retention, { epochs: [0] }).map(({ id }) => id);
  expect(expired(stored('d'), 2)).toEqual(['b', 'a']);
  expect(expired(stored('d', { isIncomplete: true }), 1)).toEqual(['c', 'a']);
  expect(expired(all[0]!, 3)).toEqual([]);
});

const HOUR_MS = 3_600_000;
const epochAt = (hour: number) => hour * HOUR_MS * 1_000;

/** Each word is `HOUR/EPOCH`, where the epoch is the hour of the restore. Without one, 0.8 uploaded the backup. */
function history(words: string): StoredBackup[] {
  return backupsIn(
    words.split(' ').map((id, at) => {
      const [hour, restoredAt] = id.split('/').map(Number);
      const labels = stored(id, { epoch: restoredAt && epochAt(restoredAt), schedule: `n${at % 3}` });
      return { id, takenAt: hour! * HOUR_MS, tags: tagsOf(labels, id) };
    }),
  );
}

test.each([
  ['members', '1/0 2/0 3/0'],
  ['two recoveries', '1/0 3/2 4/2 6/5'],
  ['a recovery from a backup of 0.8', '1 3/2'],
  ['members during an upgrade', '3 4/2 5 6/2'],
  ['a trial that ended a day ago', '1/0 3/2 4/0 27/0'],
  ['a recovery after a trial', '1/0 3/2 4/0 6/5'],
])('"latest" is the newest backup for %s', (_title, words) => {
  expect(chooseBackup(history(words), 'latest').id).toBe(words.split(' ').at(-1));
});

test.each([
  ['the copy wrote last', '1/0 3/0 4/2', ['4/2', '3/0']],
  ['the original wrote last', '1/0 3/2 4/0', ['4/0', '3/2']],
  ['the original was lost during the trial', '3/2 4/0 900/2', ['900/2', '4/0']],
  ['there are two copies', '1/0 4/2 5/3', ['5/3', '4/2']],
])('"latest" is ambiguous if %s, and the listed IDs work', (_title, words, ids) => {
  const all = history(words);
  expect(() => chooseBackup(all, 'latest', 'dev')).toThrow(
    new RegExp(`ambiguous.*\\n  ${ids.join(' .*\\n  ')} .*$`),
  );
  expect(ids.map((id) => chooseBackup(all, id).id)).toEqual(ids);
});

test('the running original refuses the backup of a trial as "latest", and a recovered cluster takes its own', () => {
  const all = history('1/0 3/2');
  expect(() => chooseBackup(all, 'latest', 'dev', 500)).toThrow(/ambiguous.*\n {2}3\/2 .*\n {2}1\/0 /);
  expect(chooseBackup(all, '3/2', 'dev', 500).id).toBe('3/2');
  for (const hour of [2, 4]) expect(chooseBackup(all, 'latest', 'dev', epochAt(hour) + 1).id).toBe('3/2');
});

test('copies with one node name each rotate their own backups, across repairs and an upgrade', () => {
  for (let seed = 0; seed < 50; seed += 1) {
    const random = seededRandom(seed);
    let all = [2, 1].map((hour) => stored(`${hour}`, { epoch: undefined, takenAt: hour * HOUR_MS }));
    const writers = [['1', '2'], [], []].map((names, at) => ({
      names,
      epoch: epochAt(at * 3),
      own: { epochs: [] } as OwnUploads,
    }));
    for (let hour = 10; hour < 40; hour += 1) {
      const writer = writers[random.below(3)]!;
      if (writer.own.epochs.length > 0 && random.below(4) === 0) writer.epoch = epochAt(hour);
      const added = stored(`${hour}`, { epoch: writer.epoch, takenAt: hour * HOUR_MS });
      writer.own = withUpload(writer.own, all, added, writer.names.at(-1));
      writer.names.push(added.name);
      const expired = expiredBackups(all, added, 2, writer.own);
      all = [added, ...all.filter((one) => !expired.includes(one))];
      expect(all.map(({ name }) => name).sort()).toEqual(
        writers.flatMap(({ names }) => names.slice(-2)).sort(),
      );
      expect(writer.own.epochs.length).toBeLessThanOrEqual(3);
    }
  }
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

describe('a cloned machine', () => {
  let all: StoredBackup[] = [];
  const minutes = () => all.map(({ takenAt }) => takenAt / 60_000).reverse();
  const nameAt = (minute: number) => `dev@n1-19700101T00${minute}00Z.backup`;
  const said = async (directory: string) => JSON.stringify(await backupChecks(directory, 0));

  beforeEach(() => {
    all = [];
    const { prototype } = BackupRepository;
    jest.spyOn(prototype, 'list').mockImplementation(async () => ({ backups: all, unreadable: [] }));
    jest.spyOn(prototype, 'upload').mockImplementation(async (file, labels) => {
      const tags = tagsOf(labels, basename(file));
      all = [
        ...backupsIn([{ id: `${labels.takenAt}-${labels.mark}`, takenAt: labels.takenAt, tags }]),
        ...all,
      ];
      return all[0]!;
    });
    jest.spyOn(prototype, 'expire').mockImplementation(async (expired) => {
      all = all.filter((one) => !expired.includes(one));
    });
  });
  afterEach(() => jest.restoreAllMocks());

  /** A new state directory, or a copy of one. */
  function machine(original?: string): string {
    const directory = fs.mkdtempSync(join(root, 'state-'));
    read(VALID);
    const backups = { intervalMs: 60_000, retention: 2, keys: false, repositoryConfig: join(root, 'config') };
    writePlan(statePaths(directory), { cluster: 'dev', node: 'n1', bridge: 'b', backups } as ClusterPlan);
    fs.mkdirSync(join(directory, 'backups'));
    fs.writeFileSync(join(directory, 'backup-writer.json'), '{"version":1}');
    if (original) fs.cpSync(original, directory, { recursive: true });
    disguiseCopy(join(directory, 'made-uploads.json'));
    return directory;
  }

  async function upload(directory: string, ...times: number[]): Promise<void> {
    const value = encode({ object: { metadata: { uid: 'one' } }, actor: {} });
    const records = [{ key: clusterKey('dev'), value, revision: 1 }];
    for (const minute of times) {
      const file = join(directory, 'backups', nameAt(minute));
      await writeBackup(file, { cluster: 'dev', revision: 1, records });
      await uploadScheduled(statePaths(directory), file, { warn: () => {} } as never);
    }
  }

  test('and its original stop rotating and say so, until one is told to resume', async () => {
    const original = machine();
    await upload(original, 10, 11, 12, 12);
    expect([minutes(), await said(original)]).toEqual([[11, 12], expect.not.stringContaining('two writers')]);
    const clone = machine(original);
    await upload(original, 13);
    await upload(clone, 13, 14, 15);
    await upload(original, 16, 17);
    expect(minutes()).toEqual([12, 13, 13, 14, 15, 16, 17]);
    for (const directory of [original, clone])
      expect(await said(directory)).toMatch(new RegExp(`two writers.*delete ${directory}/made-uploads.json`));
    expect(() => chooseBackup(all, 'latest')).toThrow(/ambiguous.*\n.*00:17:00.*twin=.*\n.*00:15:00/);
    fs.rmSync(join(original, 'made-uploads.json'));
    await upload(original, 18);
    expect([minutes(), chooseBackup(all, 'latest')]).toEqual([[17, 18], all[0]]);
  });

  test.each(CHANGES_OF_MACHINE)('after $title, while no other machine writes', async ({ change, isCopy }) => {
    const directory = machine();
    const fake = fakeMachine(directory);
    await upload(directory, 10, 11);
    change(fake);
    await upload(directory, 12, 13);
    expect(minutes()).toEqual(isCopy ? [10, 11, 12, 13] : [12, 13]);
    expect((await said(directory)).includes('two writers')).toBe(isCopy);
  });

  test('with a lower retention keeps the backups of an earlier boot until its original must have written', async () => {
    const directory = machine();
    const fake = fakeMachine(directory);
    await upload(directory, 10, 11);
    fake.reboot();
    const plan = readPlan(statePaths(directory))!;
    writePlan(statePaths(directory), { ...plan, backups: { ...plan.backups!, retention: 1 } });
    await upload(directory, 12, 13);
    expect(minutes()).toEqual([10, 11, 13]);
    await upload(directory, 14);
    expect(minutes()).toEqual([14]);
  });

  describe('that is upgraded from 0.9', () => {
    async function upgrade(change: 'reboot' | 'copyDirectory' | 'newMachineId'): Promise<string> {
      const directory = machine();
      fs.rmSync(join(directory, 'backup-writer.json'));
      const uploaded = { path: nameAt(11), takenAt: 11 * 60_000 };
      fs.writeFileSync(join(directory, 'backups/dev@n1-upload.json'), JSON.stringify({ uploaded }));
      fakeMachine(directory)[change]();
      await start(directory);
      return directory;
    }
    const start = (directory: string, paths = statePaths(directory)) =>
      recordFormerSchedule(paths, readPlan(paths), readPlan(paths));
    beforeEach(() => {
      all = [11, 10].map((minute) => stored(nameAt(minute), { takenAt: minute * 60_000 }));
    });

    test('after a reboot rotates its backups', async () => {
      await upload(await upgrade('reboot'), 12, 13);
      expect(minutes()).toEqual([12, 13]);
    });

    test.each(['copyDirectory', 'newMachineId'] as const)(
      'after %s deletes nothing in any trial, until it is told to resume',
      async (change) => {
        await upload(await upgrade(change), 12, 13);
        const directory = await upgrade(change);
        await upload(directory, 14);
        expect(minutes()).toEqual([10, 11, 12, 13, 14]);
        fs.rmSync(join(directory, 'made-uploads.json'));
        await start(directory);
        await upload(directory, 15);
        expect(minutes()).toEqual([14, 15]);
      },
    );
  });

  test.each([
    ['rotates the backups that it made with 0.9', 11, [12, 13]],
    ['keeps those of an original that still runs 0.9', 10, [10, 11, 12, 13]],
  ])('%s', async (_title, last, left) => {
    const directory = machine();
    all = [11, 10].map((minute) => stored(nameAt(minute), { takenAt: minute * 60_000 }));
    const uploaded = { path: nameAt(last), takenAt: last * 60_000 };
    fs.writeFileSync(join(directory, 'backups/dev@n1-upload.json'), JSON.stringify({ uploaded }));
    await upload(directory, 12, 13);
    expect(minutes()).toEqual(left);
  });

  test.each([
    ['deleted', (file: string) => fs.rmSync(file), /has been deleted, or another machine has written it$/],
    ['damaged', (file: string) => fs.writeFileSync(file, 'x'), /^cannot read .*: it is not a Troupe backup$/],
  ])('does not speak of a restore when it uploads a %s file', async (_title, change, message) => {
    const paths = statePaths(machine());
    const file = join(paths.backups, nameAt(10));
    fs.writeFileSync(file, '');
    jest.spyOn(BackupRepository.prototype, 'list').mockImplementation(async () => {
      change(file);
      return { backups: [], unreadable: [] };
    });
    await expect(uploadScheduled(paths, file, {} as never)).rejects.toThrow(message);
  });

  describe('with a shared directory', () => {
    function sharing(count: number) {
      const directory = fs.mkdtempSync(join(root, 'shared-'));
      fs.writeFileSync(join(directory, nameAt(10)), '');
      return Array.from({ length: count }, () => {
        const paths = statePaths(machine());
        const plan = readPlan(paths)!;
        writePlan(paths, { ...plan, backups: { ...plan.backups!, directory } });
        return { paths, series: backupSeries(paths, readPlan(paths)!)! };
      });
    }

    /** Resolves to the number of attempts. */
    async function poll(series: BackupSeries, outcome: () => Promise<string[]>): Promise<number> {
      const stop = new AbortController();
      const sleep = jest.fn(async () => stop.abort()).mockResolvedValueOnce();
      const clock = { now: () => HOUR_MS, sleep } as unknown as Clock;
      const attempt = jest.fn(outcome);
      await runUploads(series, { clock, signal: stop.signal, log: () => {}, upload: attempt });
      return attempt.mock.calls.length;
    }

    test('does not hide a failed upload of its original', async () => {
      const [original, clone] = sharing(2);
      await poll(original!.series, () => Promise.reject(new Error('connection refused')));
      await poll(clone!.series, async () => []);
      expect(await said(original!.paths.directory)).toContain('connection refused');
      expect(await said(clone!.paths.directory)).toContain('the latest in the repository');
    });

    test('waits with an upload until the state directory has recorded the backup', async () => {
      const [{ paths, series }] = sharing(1) as [ReturnType<typeof sharing>[0]];
      series.unsavedMarks.add(`${nameAt(10)} 0`);
      expect(await poll(series, async () => [])).toBe(0);
      expect(await said(paths.directory)).toContain('the state directory cannot be written');
      series.unsavedMarks.clear();
      expect(await poll(series, async () => [])).toBe(1);
      expect(JSON.parse(fs.readFileSync(series.lastUploadFile, 'utf8'))).toMatchObject({ version: 1 });
    });

    test('does not repeat the last upload of 0.9, or of an erased cluster', async () => {
      const [erased, next] = sharing(2);
      expect([await poll(erased!.series, async () => []), await poll(next!.series, async () => [])]).toEqual([
        1, 0,
      ]);
    });

    test('refuses to upload a file that it has not made', async () => {
      const { paths, series } = sharing(1)[0]!;
      await saveWriter(series.memoryFile!, recallWriter(series.memoryFile!, series.directory, []));
      await expect(uploadScheduled(paths, join(series.directory, nameAt(10)), {} as never)).rejects.toThrow(
        'another machine has written it',
      );
    });

    test('has one name in its warnings, which is that of its uploads', async () => {
      const { paths, series } = sharing(1)[0]!;
      for (const file of [series.memoryFile!, series.uploadsMemoryFile])
        await saveWriter(file, withTwin(recallWriter(file, series.directory, [])));
      const names = (await said(paths.directory)).match(/this machine \(.*?\)/g);
      expect(names).toEqual([`this machine (${readWriter(series.uploadsMemoryFile)!.twinName})`]);
    });
  });
});
