// When scheduled backups are taken, which files are deleted, and what `troupe doctor` says about them.
import childProcess from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { backupChecks } from '../../cli/doctor/backup-check.ts';
import { unsavedClaims } from '../../cli/doctor/recovery-checks.ts';
import { parseBackupFlags } from '../../cli/up/backup-flags.ts';
import { readKeyFile } from '../../daemon/nats-server/encryption.ts';
import { type ClusterPlan, statePaths, writePlan } from '../../daemon/state/state-directory.ts';
import { readBackup, readExpiry, writeBackup } from '../../daemon/store/backup-file.ts';
import {
  backUpInChildProcess,
  backupSeries,
  encryptDefaultBackups,
  INCOMPLETE,
  latestBackup,
  runBackupSchedule,
} from '../../daemon/store/backup-schedule.ts';
import { saveStreams, streamsToSave } from '../../daemon/store/backup-streams.ts';
import { clusterKey } from '../../daemon/store/object-stream.ts';
import { ManualClock } from '../../messaging/memory/index.ts';
import type { Clock } from '../../messaging/ports.ts';
import type { BackupExpiry } from '../../schemas/backup-expiry.ts';
import { TroupeError } from '../../schemas/errors.ts';

const MINUTE_MS = 60_000;
const START = Date.parse('2030-01-01T00:00:00Z');
const CONTENT = '{"troupeBackup":1}';
const plan = {
  cluster: 'dev',
  node: 'n1',
  bridge: 'b',
  backups: { intervalMs: 10 * MINUTE_MS, retention: 2, keys: false },
} as ClusterPlan;
const nameAt = (minute: number) => `dev@n1-20300101T00${String(minute).padStart(2, '0')}00Z.backup`;

let paths: ReturnType<typeof statePaths>;
beforeEach(() => {
  paths = statePaths(fs.mkdtempSync(join(tmpdir(), 'troupe-schedule-')));
});
afterEach(() => fs.rmSync(paths.directory, { recursive: true }));

/** Runs the schedule between two minutes. Resolves to the minutes of its attempts. */
async function run(
  from: number,
  to: number,
  {
    fails = false,
    warnings = [] as string[],
    series = backupSeries(paths, plan)!,
    meanwhile = async () => {},
  } = {},
): Promise<number[]> {
  let now = START + from * MINUTE_MS;
  const stop = new AbortController();
  const sleep = async (ms: number) => {
    now += ms;
    if (now > START + to * MINUTE_MS) stop.abort();
  };
  const attempts: number[] = [];
  const backUp = async (file: string, expiry?: BackupExpiry) => {
    attempts.push((now - START) / MINUTE_MS);
    if (fails) throw new Error('no space left');
    await meanwhile();
    fs.writeFileSync(file, `${JSON.stringify({ troupeBackup: 1, expiry })}\n`);
    return warnings;
  };
  const clock = { now: () => now, sleep } as unknown as Clock;
  await runBackupSchedule(series, { clock, signal: stop.signal, log: () => {}, backUp });
  return attempts;
}

const files = () => fs.readdirSync(paths.backups).sort();

test('keeps the interval across restarts, and only the newest backups', async () => {
  expect(await run(0, 15)).toEqual([1, 11]);
  expect(await run(16, 35)).toEqual([21, 31]);
  expect(files()).toEqual([nameAt(21), nameAt(31)]);
});

const named = (writer: string) => ({ series: { ...backupSeries(paths, plan)!, writer: () => writer } });

test('a renamed machine rotates its new backups, and the command of doctor deletes the earlier ones', async () => {
  writePlan(paths, plan);
  await run(0, 15, named('former'));
  expect(await run(16, 45)).toEqual([17, 27, 37]);
  expect(files()).toEqual([1, 11, 27, 37].map(nameAt));
  expect(basename((await latestBackup(named('former').series, START + 45 * MINUTE_MS))!.path)).toBe(
    nameAt(11),
  );
  const said = async () => JSON.stringify(await backupChecks(paths.directory, START + 45 * MINUTE_MS));
  expect(await said()).toContain('2 of the backups of machine former, up to 2030-01-01T00:11:00Z');
  childProcess.execSync(/run \\"(cd .*?)\\"/.exec(await said())![1]!);
  expect(files()).toEqual([27, 37].map(nameAt));
  expect(await said()).not.toContain('backup rotation');
});

test('the backups of 0.10 continue the schedule, and stay for 30 days after the last of them', async () => {
  fs.mkdirSync(paths.backups);
  for (const name of [1, 11].map(nameAt)) fs.writeFileSync(join(paths.backups, name), CONTENT);
  expect(await run(12, 45)).toEqual([21, 31, 41]);
  const month = 30 * 24 * 60;
  await run(month + 9, month + 10);
  expect(files().slice(0, 2)).toEqual([1, 11].map(nameAt));
  await run(month + 19, month + 20);
  expect(files()).toEqual(['001000', '002000'].map((time) => `dev@n1-20300131T${time}Z.backup`));
});

test.each(['during', 'after'])(
  'two machines do not both write the file of one second, %s its backup',
  async (when) => {
    const runClone = async () => void (await run(0, 1, named('clone')));
    await run(0, 1, { ...named('original'), ...(when === 'during' && { meanwhile: runClone }) });
    await runClone();
    expect(files()).toEqual([nameAt(1)]);
    expect(fs.readFileSync(join(paths.backups, nameAt(1)), 'utf8')).toContain('original');
    expect(await run(1, 2, named('clone'))).toEqual([2]);
  },
);

test('the failure of a child process is its message, without the prefix of the command line', async () => {
  const fail = (...args: any[]) => args.at(-1)(new Error('exit code 1'), '', 'error: no space left\n');
  const spy = jest.spyOn(childProcess, 'execFile').mockImplementation(fail);
  const result = backUpInChildProcess(paths, [], {
    clock: new ManualClock(),
    signal: new AbortController().signal,
  })('file');
  spy.mockRestore();
  await expect(result).rejects.toThrow(/^no space left$/);
});

test('a stopped backup ends only when its process has, which is killed if it goes on', async () => {
  const { execFile } = childProcess;
  let child!: childProcess.ChildProcess;
  const stubborn = (...args: any[]) =>
    (child = execFile('sh', ['-c', 'trap "" TERM; echo; exec sleep 20'], args.at(-2), args.at(-1)));
  const spy = jest.spyOn(childProcess, 'execFile').mockImplementation(stubborn as never);
  const [clock, stop] = [new ManualClock(), new AbortController()];
  const result = backUpInChildProcess(paths, [], { clock, signal: stop.signal })('file').catch(
    () => child.signalCode,
  );
  spy.mockRestore();
  await once(child.stdout!, 'data');
  stop.abort();
  await clock.advance(2_000);
  expect(await result).toBe('SIGKILL');
});

test('a backup that is being uploaded outlasts the retention', async () => {
  await run(0, 15);
  const series = backupSeries(paths, plan)!;
  series.inUse.add(join(paths.backups, nameAt(1)));
  await run(16, 35, { series });
  expect(files()).toEqual([nameAt(1), nameAt(21), nameAt(31)]);
});

test('a failed backup is retried each minute and deletes nothing', async () => {
  await run(0, 15);
  expect(await run(16, 23, { fails: true })).toEqual([21, 22, 23]);
  expect(files()).toEqual([nameAt(1), nameAt(11)]);
});

const refuse = () => Promise.reject(new TroupeError('FORBIDDEN', 'refused'));
const oneStream = (storage: string) => async () => ({
  streams: [{ account: 'Application', name: 'ORDERS', config: { storage } }],
  excluded: [],
});

/** The warnings of a backup whose snapshots fail. */
async function warningsOf(list: () => Promise<unknown>): Promise<string[]> {
  const warnings: string[] = [];
  const accounts = { list, admin: refuse } as never;
  const commits = { catchUp() {}, after() {}, tombstonesOf() {} };
  const backup = {
    accounts,
    commits,
    clock: { now: () => 0 },
    warn: (line: string) => warnings.push(line),
    onGap: (gap: string) => warnings.push(INCOMPLETE + gap),
    takeRecords: () => ({}),
  } as never;
  await saveStreams(backup, await streamsToSave(accounts, backup));
  expect(warnings).toHaveLength(1);
  return warnings;
}

test.each([
  ['read', oneStream('file')],
  ['listed', refuse],
])('keeps the last backup with all streams while they cannot be %s', async (_title, list) => {
  writePlan(paths, plan);
  await run(0, 15);
  await run(16, 45, { warnings: await warningsOf(list) });
  const partial = (minute: number) => [nameAt(minute), `${nameAt(minute)}.omitted`];
  expect(files()).toEqual([nameAt(11), ...partial(31), ...partial(41)]);
  expect(JSON.stringify(await backupChecks(paths.directory, START + 45 * MINUTE_MS))).toContain(
    partial(41)[1],
  );
  await run(46, 55);
  expect(files()).toEqual([...partial(41), nameAt(51)]);
});

test('a stream in memory does not change what is kept', async () => {
  await run(0, 15);
  await run(16, 35, { warnings: await warningsOf(oneStream('memory')) });
  expect(files()).toEqual([nameAt(21), nameAt(31)]);
});

test('continues after the clock is set back, and keeps the backup that it just took', async () => {
  await run(30, 45);
  expect(await run(0, 5)).toEqual([1]);
  expect(files()).toEqual([1, 31, 41].map(nameAt));
});

test('deletes only its own backups and their unfinished files', async () => {
  fs.mkdirSync(paths.backups);
  const others = ['manual.backup', `${nameAt(40)}.7.new`, nameAt(0).replace('n1', 'n2'), `${nameAt(0)}.copy`];
  for (const name of [...others, `${nameAt(0)}.7.new`]) fs.writeFileSync(join(paths.backups, name), CONTENT);
  fs.writeFileSync(join(paths.backups, nameAt(0)), 'not a backup');
  await run(20, 45);
  expect(files()).toEqual([...others, nameAt(0), nameAt(31), nameAt(41)].sort());
});

test('doctor warns when no backup exists or the next is overdue', async () => {
  writePlan(paths, plan);
  const verdictAt = async (minute: number) =>
    (await backupChecks(paths.directory, START + minute * MINUTE_MS))[0]!.verdict;
  expect(await verdictAt(0)).toBe('warning');
  await run(0, 5);
  expect([await verdictAt(12), await verdictAt(30)]).toEqual(['ok', 'warning']);
});

test.each([
  [{ backupKeys: true }, 'require --backup-interval'],
  [{ backupInterval: 'daily' }, 'at least 1s'],
  [{ backupInterval: '10ms' }, 'at least 1s'],
  [{ backupInterval: '1h', backupRetention: '0' }, 'from 1 to'],
])('rejects %j', (flags, message) => {
  expect(() => parseBackupFlags(flags, 'up')).toThrow(message);
});

test('a new schedule includes streams, and an existing one keeps its contents until a flag changes them', () => {
  const streams = (flags: object, previous?: object) =>
    parseBackupFlags({ backupInterval: '1h', ...flags }, 'up', previous && { ...plan.backups!, ...previous })!
      .streams;
  expect([streams({}), streams({ backupStreams: false })]).toEqual([true, false]);
  expect([streams({}, {}), streams({}, { streams: false })]).toEqual([undefined, false]);
  expect([streams({ backupStreams: true }, {}), streams({ forget: ['backupStreams'] }, {})]).toEqual([
    true,
    true,
  ]);
});

test.each([
  [undefined, true],
  [false, false],
  [true, false],
])('with streams: %s, doctor warns of the contents: %s', async (streams, warns) => {
  writePlan(paths, { ...plan, backups: { ...plan.backups!, streams } });
  expect(JSON.stringify(await backupChecks(paths.directory, START)).includes('--backup-streams')).toBe(warns);
});

describe('the default schedule', () => {
  const unscheduled = { ...plan, backups: undefined, privateServer: true };
  const folder = () => join(paths.directory, 'default-backups');

  test('saves only the objects every 12 hours, and keeps 7 files', async () => {
    const series = backupSeries(paths, unscheduled)!;
    expect(series).toMatchObject({ keys: false, streams: false });
    expect(await run(0, 24 * 60, { series })).toEqual([1, 721]);
    for (let day = 1; day < 10; day += 1) await run(day * 24 * 60, day * 24 * 60 + 1, { series });
    expect(fs.readdirSync(folder())).toHaveLength(7);
  });

  test.each([{ flags: { backupInterval: '0' } }, { privateServer: false }, { embedded: true }])(
    'does not apply with %j',
    (settings) => {
      expect(backupSeries(paths, { ...unscheduled, ...settings } as ClusterPlan)).toBeUndefined();
    },
  );

  test('doctor does not claim it for a running supervisor that takes no such backups', async () => {
    writePlan(paths, unscheduled);
    const main = join(paths.directory, 'main.js');
    fs.writeFileSync(main, 'console.log(); process.stdin.resume()');
    const args = [main, 'up', '--directory', paths.directory, '--supervise'];
    const supervisor = childProcess.spawn(process.execPath, args);
    try {
      // At the event `spawn`, the kernel may not show its command line yet.
      await once(supervisor.stdout, 'data');
      const checks = () => backupChecks(paths.directory, Date.now());
      expect(await checks()).toMatchObject([
        { verdict: 'warning', found: expect.stringMatching(/^none are taken.*earlier release/) },
      ]);
      fs.writeFileSync(`${folder()}.pid`, `${supervisor.pid}\n`);
      expect(await checks()).toMatchObject([
        { verdict: 'ok', found: expect.stringContaining('every 12 hours') },
      ]);
    } finally {
      supervisor.kill();
    }
  });

  test('doctor names its files once the user has chosen another schedule', async () => {
    await run(0, 1, { series: backupSeries(paths, unscheduled)! });
    writePlan(paths, plan);
    expect(JSON.stringify(await backupChecks(paths.directory, START))).toContain(`rm -r ${folder()}`);
  });

  test('leaves no plain file when the store is encrypted, and follows a change of the key', async () => {
    const [first, second] = ['a', 'b'].map((name) => {
      fs.writeFileSync(join(paths.directory, name), name.repeat(32), { mode: 0o600 });
      return readKeyFile(join(paths.directory, name));
    });
    const file = join(folder(), nameAt(1));
    const records = [{ key: clusterKey('dev'), revision: 1, value: Buffer.from('{}') }];
    const expiry = { writer: 'default', expiresAt: START };
    fs.mkdirSync(folder());
    for (const path of [file, `${file}.7.new`])
      await writeBackup(path, { cluster: 'dev', revision: 1, records, expiry });
    await encryptDefaultBackups(paths.directory, first!);
    expect(fs.readdirSync(folder())).toEqual([nameAt(1)]);
    await expect(readBackup(file)).rejects.toThrow('it is encrypted');
    await encryptDefaultBackups(paths.directory, second!, first);
    expect([(await readBackup(file, second)).records, await readExpiry(file)]).toEqual([records, expiry]);
  });
});

test('a bound claim is in no backup unless a snapshot of it is ready', () => {
  const record = (plural: string, name: string, year: number, rest: object, metadata = {}) => {
    const object = {
      metadata: { name, namespace: 'a', creationTimestamp: `${year}-01-01T00:00:00Z`, ...metadata },
      ...rest,
    };
    return {
      key: `${plural}.a.${name}`,
      revision: 1,
      value: Buffer.from(JSON.stringify({ object, actor: {} })),
    };
  };
  const claim = (name: string, phase = 'Bound', metadata = {}) =>
    record('persistentvolumeclaims', name, 2030, { status: { phase } }, metadata);
  const snapshot = (name: string, year: number, readyToUse: boolean) =>
    record('volumesnapshots', name, year, {
      spec: { source: { persistentVolumeClaimName: name } },
      status: { readyToUse },
    });
  const records = [
    ...['saved', 'bare', 'failed', 'recreated'].map((name) => claim(name)),
    claim('pending', 'Pending'),
    claim('ephemeral', 'Bound', { ownerReferences: [{ kind: 'Pod' }] }),
    snapshot('saved', 2031, true),
    snapshot('failed', 2031, false),
    snapshot('recreated', 2029, true),
  ];
  expect(unsavedClaims({ records })).toMatch(/snapshot: "a\/bare", "a\/failed", "a\/recreated"$/);
});

test('an interval of 0 turns remembered backups off', () => {
  expect(parseBackupFlags({ backupInterval: '0', backupKeys: true }, 'up')).toBeUndefined();
});
