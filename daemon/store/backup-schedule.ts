// Takes a backup at an interval and deletes the expired ones. What is due follows from the files, so the
// schedule continues across restarts. A private store has a default schedule until the user chooses one, or none.

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { lchown, mkdir, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { inDocker } from '../../drivers/network/in-docker.ts';
import type { Clock, Timer } from '../../messaging/ports.ts';
import { undecidedStreams } from '../../migrations/state-directory/backup-streams.ts';
import {
  type BackupExpiry,
  deletableBackups,
  isWrittenBy,
  type ScheduledBackup,
} from '../../schemas/backup-expiry.ts';
import type { EncryptionKey } from '../nats-server/encryption.ts';
import type { BackupSchedule, ClusterPlan, StateDirectory } from '../state/state-directory.ts';
import { DEFAULT_BACKUPS, namesIn } from '../state/state-files.ts';
import { programPath } from '../supervision/roles.ts';
import { isBackup, readBackup, readExpiry, writeBackup } from './backup-file.ts';
import { checkHasReserve } from './backup-room.ts';
import { machineName } from './machine-name.ts';
import { readRepositoryConfig } from './repository/config.ts';

/** The longest wait before the first backup, between looks at the clock, and before a retry. */
const MAX_PAUSE_MS = 60_000;
const BACKUP_TIMEOUT_MS = 12 * 3_600_000;
const EXIT_MS = 2_000;
const MAX_OUTPUT_BYTES = 16 * 2 ** 20;
const PROGRESS_LINE = /^.* … \d+ s\n/gm;
/** The part of a name after its prefix: the time in UTC, and the suffix of a file that is still being written. */
const NAME = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z\.backup(\.\d+\.new)?$/;
/** Starts the lines in which `troupe backup` reports a gap that it has accepted. */
export const INCOMPLETE = 'incomplete: ';
export const DEFAULT_RETENTION = 7;
/** Streams can be as large as the disk, and keys give control of the cluster, so it has neither. */
const DEFAULT_SCHEDULE = {
  intervalMs: 12 * 3_600_000,
  retention: DEFAULT_RETENTION,
  keys: false,
  streams: false,
};

/** The file beside a backup that lists its gaps, if it has any. */
export const omissionsPath = (backup: string): string => `${backup}.omitted`;

export function scheduleWarnings(schedule: BackupSchedule | undefined): string[] {
  const warnings = undecidedStreams(schedule).map(({ problem, remedy }) => `${problem}: ${remedy}`);
  try {
    if (schedule?.repositoryConfig) readRepositoryConfig(schedule.repositoryConfig);
  } catch (error) {
    warnings.push(`this machine's backups are not uploaded: ${(error as Error).message}`);
  }
  return warnings;
}

/** The backups of one computer. Other computers and clusters can share the directory. */
export interface BackupSeries extends BackupSchedule {
  readonly directory: string;
  readonly prefix: string;
  /** The files that this process is writing or uploading. Neither the retention nor another upload takes them. */
  readonly inUse: Set<string>;
  /** Returns the current name of this machine. */
  readonly writer: () => string;
  /** The file with the outcome of its last upload, if the backups are not in its state directory. */
  readonly lastUploadFile?: string;
  /** True if the user has not chosen it. */
  readonly isDefault?: boolean;
}

export function backupSeries(paths: StateDirectory, plan: ClusterPlan): BackupSeries | undefined {
  const { backups, cluster, node } = plan;
  const prefix = `${encodeURIComponent(cluster)}@${encodeURIComponent(node)}-`;
  if (!backups) {
    // An interval without a schedule is 0.
    if (!plan.privateServer || plan.embedded || plan.flags?.backupInterval !== undefined) return undefined;
    // No other machine writes to this folder, so a new host name must not leave the earlier files behind.
    const location = { directory: join(paths.directory, DEFAULT_BACKUPS), prefix, writer: () => 'default' };
    return { ...DEFAULT_SCHEDULE, ...location, inUse: new Set(), isDefault: true };
  }
  const directory = backups.directory ?? paths.backups;
  const lastUploadFile = directory === paths.backups ? undefined : join(paths.directory, 'last-upload.json');
  return { ...backups, directory, prefix, inUse: new Set(), writer: machineName, lastUploadFile };
}

export interface BackupFile extends ScheduledBackup {
  readonly path: string;
  /** True while it is being written, or if that was interrupted. */
  readonly isDraft?: boolean;
}

const timeOf = (suffix: string): number => Date.parse(suffix.replace(NAME, '$1-$2-$3T$4:$5:$6Z'));

/** Newest first. */
async function filesOf({ directory, prefix }: BackupSeries): Promise<BackupFile[]> {
  const names = await readdir(directory).catch(() => []);
  return names
    .sort()
    .reverse()
    .flatMap((name) => {
      const match = name.startsWith(prefix) ? NAME.exec(name.slice(prefix.length)) : null;
      if (!match) return [];
      return [{ path: join(directory, name), takenAt: timeOf(match[0]), isDraft: match[7] !== undefined }];
    });
}

async function withExpiry(file: BackupFile): Promise<BackupFile> {
  // A backup that cannot be read now may have any expiry.
  const expiry = await readExpiry(file.path).catch(() => ({ expiresAt: Number.POSITIVE_INFINITY }));
  return { ...file, ...expiry, isIncomplete: existsSync(omissionsPath(file.path)) };
}

/** The finished backups of all machines with this cluster and node name, newest first. */
export async function backupsOf(series: BackupSeries): Promise<BackupFile[]> {
  const backups: BackupFile[] = [];
  for (const file of await filesOf(series)) if (!file.isDraft) backups.push(await withExpiry(file));
  return backups;
}

/** That of this machine. Ignores backups from the future, so that a clock that was set back suspends nothing. */
export async function latestBackup(series: BackupSeries, now: number): Promise<BackupFile | undefined> {
  const writer = series.writer();
  for (const file of await filesOf(series))
    if (!file.isDraft && file.takenAt <= now && isWrittenBy(writer, await withExpiry(file))) return file;
  return undefined;
}

export interface ScheduleOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly log: (line: string) => void;
  /** Resolves to the warnings. */
  readonly backUp: (file: string, expiry?: BackupExpiry) => Promise<readonly string[]>;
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
    const takenAt = now - (now % 1_000);
    const expiry = { writer: series.writer(), expiresAt: takenAt + series.intervalMs * series.retention };
    series.inUse.add(file);
    try {
      await createDirectory(series.directory);
      if (series.isDefault) checkHasReserve(series.directory);
      const warnings = await withClaim(file, () => backUp(file, expiry));
      for (const warning of warnings) log(warning);
      await recordOmissions(file, warnings);
      await giveToFolderOwner(file);
      log(`saved a backup to ${file}`);
      await prune(series, { path: file, takenAt, ...expiry, isIncomplete: existsSync(omissionsPath(file)) });
    } catch (error) {
      if (!signal.aborted) log(`the scheduled backup failed: ${(error as Error).message}`);
    }
    series.inUse.delete(file);
  }
}

/**
 * A machine and its clone can be due in the same second. Only the one that creates the claim writes the file.
 * A claim has the name of an unfinished backup, so the retention removes one that a crash has left.
 */
async function withClaim<T>(file: string, write: () => Promise<T>): Promise<T> {
  const claim = `${file}.0.new`;
  const conflict = new Error(`another machine has taken the name ${file}`);
  await writeFile(claim, '', { flag: 'wx', mode: 0o600 }).catch((error: NodeJS.ErrnoException) => {
    throw error.code === 'EEXIST' ? conflict : error;
  });
  try {
    if (existsSync(file)) throw conflict;
    return await write();
  } finally {
    await rm(claim, { force: true });
  }
}

async function createDirectory(path: string): Promise<void> {
  if (existsSync(path)) return;
  await createDirectory(dirname(path));
  await mkdir(path, { recursive: true, mode: 0o700 });
  await giveToFolderOwner(path);
}

/** A cluster in Docker runs as root, but its user must be able to read the backups in a folder of `--mount`. */
async function giveToFolderOwner(path: string): Promise<void> {
  if (!inDocker()) return;
  const { uid, gid } = await stat(dirname(path));
  // A folder that is shared with a virtual machine may refuse, and then has the user's files anyway.
  await lchown(path, uid, gid).catch(() => {});
}

async function recordOmissions(file: string, warnings: readonly string[]): Promise<void> {
  const omissions = warnings.filter((warning) => warning.startsWith(INCOMPLETE));
  if (omissions.length === 0) return;
  try {
    await writeFile(omissionsPath(file), `${omissions.join('\n')}\n`, { mode: 0o600, flush: true });
  } catch (error) {
    // It would pass for a backup with all streams.
    await remove(file);
    throw error;
  }
}

async function remove(backup: string): Promise<void> {
  for (const path of [backup, omissionsPath(backup)]) await rm(path, { force: true });
}

/** Deletes the expired backups, and what interrupted backups have left. */
async function prune(series: BackupSeries, added: BackupFile & BackupExpiry): Promise<void> {
  const others: BackupFile[] = [];
  for (const one of await backupsOf(series))
    if (one.path !== added.path && (await isBackup(one.path).catch(() => false))) others.push(one);
  const expired = deletableBackups<BackupFile>(added, others, {
    writer: added.writer,
    retention: series.retention,
  });
  // Another machine may still be writing a newer draft.
  const abandonedAt = added.takenAt - Math.min(series.intervalMs * series.retention, BACKUP_TIMEOUT_MS);
  const abandoned = (await filesOf(series)).filter(
    ({ isDraft, takenAt }) => isDraft && takenAt <= abandonedAt,
  );
  for (const { path } of [...expired, ...abandoned]) if (!series.inUse.has(path)) await remove(path);
}

/** The default backups follow their store to a new key. Leaves those that `previous` cannot read. */
export async function encryptDefaultBackups(
  stateDirectory: string,
  key: EncryptionKey,
  previous?: EncryptionKey,
): Promise<void> {
  const folder = join(stateDirectory, DEFAULT_BACKUPS);
  for (const name of namesIn(folder)) {
    const path = join(folder, name);
    // During a rotation, a draft is encrypted, and the schedule may still be writing it.
    if (name.endsWith('.new') && !previous) await rm(path, { force: true });
    if (!name.endsWith('.backup')) continue;
    const backup = await readBackup(path, previous).catch(() => undefined);
    if (!backup) continue;
    const { writer, expiresAt } = await readExpiry(path);
    const expiry = writer === undefined ? undefined : { writer, expiresAt: expiresAt! };
    await writeBackup(path, { ...backup, expiry }, key);
  }
}

export function contentFlags({ keys, streams }: BackupSchedule): string[] {
  return [...(keys ? ['--keys'] : []), ...(streams ? [] : ['--no-streams'])];
}

/**
 * Runs `troupe backup` as a process, because it holds all records in memory and blocks to compress them. After an
 * abort it settles only once that has exited, so that nothing writes to a directory that is being erased.
 */
export function backUpInChildProcess(
  paths: StateDirectory,
  flags: readonly string[],
  { clock, signal }: Pick<ScheduleOptions, 'clock' | 'signal'>,
): ScheduleOptions['backUp'] {
  // The context file alone selects the cluster.
  const env = { ...process.env, TROUPE_SERVER: undefined, TROUPE_CLUSTER: undefined };
  return (file, expiry) =>
    new Promise((resolve, reject) => {
      const args = [programPath(), 'backup', file, '--directory', paths.directory, ...flags];
      if (expiry) args.push('--expiry', JSON.stringify(expiry));
      signal.throwIfAborted();
      let deadline: Timer | undefined;
      const stop = () => {
        child.kill();
        deadline = clock.after(EXIT_MS, () => child.kill('SIGKILL'));
      };
      signal.addEventListener('abort', stop);
      const child = execFile(
        process.execPath,
        args,
        { env, timeout: BACKUP_TIMEOUT_MS, maxBuffer: MAX_OUTPUT_BYTES },
        (error, _stdout, stderr) => {
          signal.removeEventListener('abort', stop);
          deadline?.cancel();
          if (signal.aborted) return reject(signal.reason);
          const output = stderr.replace(PROGRESS_LINE, '').trim();
          if (error) return reject(new Error(output.replace(/^error: /m, '') || error.message));
          resolve(output.split('\n').filter(Boolean));
        },
      );
    });
}
