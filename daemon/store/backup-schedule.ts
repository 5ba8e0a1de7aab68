// Takes a backup at an interval and deletes the oldest ones. The file names are the only state, so the schedule
// continues across restarts.
import { execFile } from 'node:child_process';
import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../messaging/ports.ts';
import { programPath } from '../roles.ts';
import type { ClusterPlan, StateDirectory } from '../state-directory.ts';
import { isBackup } from './backup-file.ts';

/** The longest wait before the first backup, between looks at the clock, and before a retry. */
const MAX_PAUSE_MS = 60_000;
const BACKUP_TIMEOUT_MS = 12 * 3_600_000;
const MAX_OUTPUT_BYTES = 16 * 2 ** 20;
const PROGRESS_LINE = /^.* … \d+ s\n/gm;
/** The part of a name after its prefix: the time in UTC, and the suffix of a file that is still being written. */
const NAME = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z\.backup(\.\d+\.new)?$/;

export interface BackupSchedule {
  readonly intervalMs: number;
  /** The number of backups to keep. */
  readonly retention: number;
  /** An absolute path. Default: `backups` in the state directory. */
  readonly directory?: string;
  readonly keys: boolean;
  // COMPAT(0.4.0): absent in a schedule of that release, whose disk may have no room for streams.
  readonly streams?: boolean;
}

export const LACKS_STREAMS = 'scheduled backups lack streams, buckets, consumers and stored facts';
export const CHOOSE_STREAMS =
  'restart with --backup-streams to include them, or with --no-backup-streams to keep it so';

export function scheduleWarnings(schedule: BackupSchedule | undefined): string[] {
  return schedule && schedule.streams === undefined ? [`${LACKS_STREAMS}: ${CHOOSE_STREAMS}`] : [];
}

/** The backups of one computer. Other computers and clusters can share the directory. */
export interface BackupSeries extends BackupSchedule {
  readonly directory: string;
  readonly prefix: string;
}

export function backupSeries(
  paths: StateDirectory,
  { backups, cluster, node }: ClusterPlan,
): BackupSeries | undefined {
  if (!backups) return undefined;
  const prefix = `${encodeURIComponent(cluster)}@${encodeURIComponent(node)}-`;
  return { ...backups, directory: backups.directory ?? paths.backups, prefix };
}

interface BackupFile {
  readonly path: string;
  readonly takenAt: number;
  readonly isComplete: boolean;
}

/** Newest first. */
async function filesOf({ directory, prefix }: BackupSeries): Promise<BackupFile[]> {
  const names = await readdir(directory).catch(() => []);
  return names
    .sort()
    .reverse()
    .flatMap((name) => {
      const match = name.startsWith(prefix) ? NAME.exec(name.slice(prefix.length)) : null;
      if (!match) return [];
      const takenAt = Date.parse(match[0].replace(NAME, '$1-$2-$3T$4:$5:$6Z'));
      return [{ path: join(directory, name), takenAt, isComplete: match[7] === undefined }];
    });
}

/** Ignores backups from the future, so that a clock that was set back does not suspend the schedule. */
export async function latestBackup(series: BackupSeries, now: number): Promise<BackupFile | undefined> {
  return (await filesOf(series)).find(({ isComplete, takenAt }) => isComplete && takenAt <= now);
}

export interface ScheduleOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly log: (line: string) => void;
  readonly backUp: (file: string) => Promise<void>;
}

/** Runs until `signal` is aborted. A failed backup is logged and retried, and deletes nothing. */
export async function runBackupSchedule(
  series: BackupSeries,
  { clock, signal, log, backUp }: ScheduleOptions,
): Promise<void> {
  const maxPauseMs = Math.min(series.intervalMs, MAX_PAUSE_MS);
  // Not retry(): it is a schedule, which goes on after a success.
  for (let pauseMs = maxPauseMs; ; ) {
    await clock.sleep(pauseMs, signal);
    if (signal.aborted) return;
    const now = clock.now();
    const latest = await latestBackup(series, now);
    const dueInMs = latest ? latest.takenAt + series.intervalMs - now : 0;
    pauseMs = dueInMs > 0 ? Math.min(dueInMs, maxPauseMs) : maxPauseMs;
    if (dueInMs > 0) continue;
    const time = new Date(now).toISOString().replace(/[-:]|\.\d+/g, '');
    const file = join(series.directory, `${series.prefix}${time}.backup`);
    try {
      await mkdir(series.directory, { recursive: true, mode: 0o700 });
      await backUp(file);
      log(`saved a backup to ${file}`);
      await prune(series, file);
    } catch (error) {
      if (!signal.aborted) log(`the scheduled backup failed: ${(error as Error).message}`);
    }
  }
}

/** Also removes what interrupted backups left. */
async function prune(series: BackupSeries, newest: string): Promise<void> {
  let kept = 1;
  for (const { path, isComplete } of await filesOf(series)) {
    if (path === newest || (isComplete && !(await isBackup(path)))) continue;
    if (isComplete && kept < series.retention) kept += 1;
    else await rm(path, { force: true });
  }
}

/** Runs `troupe backup` as a process, because it holds all records in memory and blocks to compress them. */
export function backUpInChildProcess(
  paths: StateDirectory,
  { keys, streams }: BackupSchedule,
  { signal, log }: Pick<ScheduleOptions, 'signal' | 'log'>,
): ScheduleOptions['backUp'] {
  const flags = [
    '--directory',
    paths.directory,
    ...(keys ? ['--keys'] : []),
    ...(streams ? [] : ['--no-streams']),
  ];
  // The context file alone selects the cluster.
  const env = { ...process.env, TROUPE_SERVER: undefined, TROUPE_CLUSTER: undefined };
  return (file) =>
    new Promise((resolve, reject) => {
      const args = [programPath(), 'backup', file, ...flags];
      execFile(
        process.execPath,
        args,
        { env, signal, timeout: BACKUP_TIMEOUT_MS, maxBuffer: MAX_OUTPUT_BYTES },
        (error, _stdout, stderr) => {
          const output = stderr.replace(PROGRESS_LINE, '').trim();
          if (error) return reject(new Error(output || error.message));
          for (const warning of output.split('\n').filter(Boolean)) log(warning);
          resolve();
        },
      );
    });
}
