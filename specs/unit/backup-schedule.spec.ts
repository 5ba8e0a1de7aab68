// When scheduled backups are taken, which files are deleted, and what `troupe doctor` says about them.
import childProcess from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { backupChecks } from '../../cli/doctor/backup-check.ts';
import { parseBackupFlags } from '../../cli/up/backup-flags.ts';
import { type ClusterPlan, statePaths, writePlan } from '../../daemon/state/state-directory.ts';
import {
  backUpInChildProcess,
  backupSeries,
  latestBackup,
  runBackupSchedule,
} from '../../daemon/store/backup-schedule.ts';
import { saveStreams, streamsToSave } from '../../daemon/store/backup-streams.ts';
import { recordFormerSchedule } from '../../daemon/store/former-schedule.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { CHANGES_OF_MACHINE, disguiseCopy, fakeMachine } from '../support/fake-machine.ts';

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
    log = (_line: string) => {},
  } = {},
): Promise<number[]> {
  let now = START + from * MINUTE_MS;
  const stop = new AbortController();
  const sleep = async (ms: number) => {
    now += ms;
    if (now > START + to * MINUTE_MS) stop.abort();
  };
  const attempts: number[] = [];
  const backUp = async (file: string) => {
    attempts.push((now - START) / MINUTE_MS);
    if (fails) throw new Error('no space left');
    await meanwhile();
    fs.writeFileSync(file, CONTENT);
    return warnings;
  };
  const clock = { now: () => now, sleep } as unknown as Clock;
  await runBackupSchedule(series, { clock, signal: stop.signal, log, backUp });
  return attempts;
}

const files = () => fs.readdirSync(paths.backups).sort();

test('keeps the interval across restarts, and only the newest backups', async () => {
  expect(await run(0, 15)).toEqual([1, 11]);
  expect(await run(16, 35)).toEqual([21, 31]);
  expect(files()).toEqual([nameAt(21), nameAt(31)]);
});

describe('a clone and its original with a shared directory', () => {
  const shared = () => ({
    ...plan,
    backups: { ...plan.backups!, directory: join(paths.directory, 'shared') },
  });
  const on = (where: typeof paths) => ({ series: backupSeries(where, shared())! });
  afterEach(() => jest.restoreAllMocks());
  const names = () => fs.readdirSync(shared().backups.directory).sort();
  const latestOf = async (where: typeof paths) =>
    basename((await latestBackup(on(where).series, START + 60 * MINUTE_MS))?.path ?? '');

  function copyMachine(): typeof paths {
    const clone = statePaths(join(paths.directory, 'clone'));
    writePlan(paths, shared());
    fs.mkdirSync(clone.directory);
    for (const name of fs.readdirSync(paths.directory).filter((one) => one.endsWith('.json')))
      fs.copyFileSync(join(paths.directory, name), join(clone.directory, name));
    disguiseCopy(join(clone.directory, 'made-backups.json'));
    return clone;
  }

  test('delete nothing from it, and say how to resume', async () => {
    await run(0, 25, on(paths));
    const clone = copyMachine();
    expect(await run(26, 31, on(paths))).toEqual([31]);
    expect(await run(31, 35, on(clone))).toEqual([32]);
    expect(await run(36, 41, on(paths))).toEqual([41]);
    expect(names()).toEqual([21, 31, 32, 41].map(nameAt));
    for (const { directory } of [paths, clone])
      expect(JSON.stringify(await backupChecks(directory, START))).toMatch(
        new RegExp(`has two writers.*delete ${directory}/made-backups.json`),
      );
    fs.rmSync(join(paths.directory, 'made-backups.json'));
    await run(42, 55, on(paths));
    expect(names()).toEqual([41, 51].map(nameAt));
  });

  test.each(CHANGES_OF_MACHINE)('after $title, while no other machine writes', async ({ change, isCopy }) => {
    const machine = fakeMachine(paths.directory);
    await run(0, 15, on(paths));
    change(machine);
    const lines: string[] = [];
    await run(16, 35, { ...on(paths), log: (line) => lines.push(line) });
    expect(names()).toEqual((isCopy ? [1, 11, 17, 27] : [21, 31]).map(nameAt));
    expect(lines.some((line) => line.includes('two writers'))).toBe(isCopy);
  });

  test('a copy from 0.9 keeps the backups of its original, until it is told to resume', async () => {
    const machine = fakeMachine(paths.directory);
    fs.mkdirSync(shared().backups.directory);
    const old = join(shared().backups.directory, 'dev@n1-20200101T000000Z.backup');
    fs.writeFileSync(old, CONTENT);
    machine.copyDirectory();
    await recordFormerSchedule(paths, shared(), shared());
    await run(0, 25, on(paths));
    expect(names()).toEqual([basename(old), ...[1, 11, 21].map(nameAt)]);
    fs.rmSync(join(paths.directory, 'made-backups.json'));
    await recordFormerSchedule(paths, shared(), shared());
    await run(26, 35, on(paths));
    expect(names()).toEqual([21, 31].map(nameAt));
  });

  test('a copy from 0.9 keeps them too if its start could not record the schedule', async () => {
    const machine = fakeMachine(paths.directory);
    fs.mkdirSync(shared().backups.directory);
    const old = join(shared().backups.directory, 'dev@n1-20200101T000000Z.backup');
    fs.writeFileSync(old, CONTENT);
    machine.copyDirectory();
    writePlan(paths, shared());
    // Until that start, the supervisor of 0.9 may be running.
    expect(JSON.stringify(await backupChecks(paths.directory, START))).toContain(`the latest is ${old}`);
    await run(0, 25, on(paths));
    expect(names()).toEqual([basename(old), ...[1, 11, 21].map(nameAt)]);
  });

  describe.each([
    ['a shorter interval', { intervalMs: MINUTE_MS }, [30, 31], [40, 41]],
    ['a lower retention', { retention: 1 }, [31], [41]],
  ])('with %s', (_title, change, soon, later) => {
    const faster = () => ({ series: { ...on(paths).series, ...change } });

    test('a new boot keeps the earlier backups for two of their intervals', async () => {
      const machine = fakeMachine(paths.directory);
      await run(0, 15, on(paths));
      machine.reboot();
      await run(20, 25, faster());
      machine.reboot();
      const lines: string[] = [];
      await run(26, 31, { ...faster(), log: (line) => lines.push(line) });
      expect(lines).toContainEqual(
        expect.stringMatching(/earlier backups .* stay until 2030-01-01T00:41:00Z/),
      );
      expect(names()).toEqual([1, 11, ...soon].map(nameAt));
      await run(31, 41, faster());
      expect(names()).toEqual(later.map(nameAt));
    });

    test('an upgrade from 0.9 keeps them for that time too', async () => {
      fakeMachine(paths.directory);
      fs.mkdirSync(shared().backups.directory);
      for (const name of [1, 11].map(nameAt))
        fs.writeFileSync(join(shared().backups.directory, name), CONTENT);
      await recordFormerSchedule(paths, shared(), shared());
      await run(20, 31, faster());
      expect(names()).toEqual([1, 11, ...soon].map(nameAt));
      await run(31, 41, faster());
      expect(names()).toEqual(later.map(nameAt));
    });

    test('the same boot deletes them at once', async () => {
      await run(0, 15, on(paths));
      await run(20, 31, faster());
      expect(names()).toEqual(soon.map(nameAt));
    });
  });

  test('each have their own latest backup, also once rotation is resumed', async () => {
    await run(0, 5, on(paths));
    const clone = copyMachine();
    await run(6, 11, on(paths));
    await run(11, 15, on(clone));
    fs.rmSync(join(paths.directory, 'made-backups.json'));
    expect([await latestOf(paths), await latestOf(clone)]).toEqual([11, 12].map(nameAt));
  });

  test('fall back to their previous backup if the last one is deleted', async () => {
    await run(0, 15, on(paths));
    fs.rmSync(join(shared().backups.directory, nameAt(11)));
    expect(await latestOf(paths)).toBe(nameAt(1));
  });

  test('own the backups of 0.9, but not those that the other makes after the upgrade', async () => {
    fs.mkdirSync(shared().backups.directory);
    fs.writeFileSync(join(shared().backups.directory, nameAt(1)), CONTENT);
    expect(await latestOf(paths)).toBe(nameAt(1));
    expect(await run(2, 5, on(paths))).toEqual([]);
    const clone = copyMachine();
    await run(6, 11, on(clone));
    expect([await latestOf(paths), await latestOf(clone)]).toEqual([1, 11].map(nameAt));
  });

  test.each(['during', 'after'])('do not both write the file of one second, %s its backup', async (when) => {
    await run(0, 5, on(paths));
    const clone = copyMachine();
    const runClone = async () => expect(await run(10, 11, on(clone))).toEqual([]);
    await run(6, 11, { ...on(paths), ...(when === 'during' && { meanwhile: runClone }) });
    await runClone();
    expect(await run(11, 12, on(clone))).toEqual([12]);
    expect([await latestOf(paths), await latestOf(clone)]).toEqual([11, 12].map(nameAt));
    expect(names()).toEqual([1, 11, 12].map(nameAt));
  });
});

test('the failure of a child process is its message, without the prefix of the command line', async () => {
  const fail = (...args: any[]) => args.at(-1)(new Error('exit code 1'), '', 'error: no space left\n');
  const spy = jest.spyOn(childProcess, 'execFile').mockImplementation(fail);
  const result = backUpInChildProcess(paths, [], new AbortController())('file');
  spy.mockRestore();
  await expect(result).rejects.toThrow(/^no space left$/);
});

test('backups to another disk are taken and rotated while the state directory cannot be written', async () => {
  const directory = join(paths.directory, 'other-disk');
  const series = backupSeries(paths, { ...plan, backups: { ...plan.backups!, directory } })!;
  await run(0, 5, { series });
  const draft = `${series.memoryFile}.${process.pid}.new`;
  fs.mkdirSync(draft);
  expect(await run(6, 35, { series })).toEqual([11, 21, 31]);
  fs.rmdirSync(draft);
  await run(36, 45, { series });
  expect(fs.readdirSync(directory).sort()).toEqual([31, 41].map(nameAt));
  expect(fs.readFileSync(series.memoryFile!, 'utf8')).toContain(nameAt(31));
});

test('a mark that could not be saved is saved before the next backup, so that a restart sees no twin', async () => {
  const directory = join(paths.directory, 'other-disk');
  const newSeries = () => backupSeries(paths, { ...plan, backups: { ...plan.backups!, directory } })!;
  const series = newSeries();
  await run(0, 5, { series });
  const draft = `${series.memoryFile}.${process.pid}.new`;
  fs.mkdirSync(draft);
  const log = jest.fn();
  expect(await run(6, 15, { series, log })).toEqual([11]);
  expect(log).toHaveBeenCalledWith(
    expect.stringContaining('cannot record the backup in the state directory'),
  );
  fs.rmdirSync(draft);
  expect(await run(16, 18, { series })).toEqual([]);
  await run(19, 35, { series: newSeries() });
  expect(fs.readdirSync(directory).sort()).toEqual([21, 31].map(nameAt));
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
  expect(files()).toEqual([nameAt(1), nameAt(41)]);
});

test('deletes only its own backups and their unfinished files', async () => {
  fs.mkdirSync(paths.backups);
  const others = ['manual.backup', nameAt(0).replace('n1', 'n2'), `${nameAt(0)}.copy`];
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

test('an interval of 0 turns remembered backups off', () => {
  expect(parseBackupFlags({ backupInterval: '0', backupKeys: true }, 'up')).toBeUndefined();
});
