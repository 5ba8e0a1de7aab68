// Takes a backup at an interval and deletes the oldest ones. What is due follows from the file names, so the
// schedule continues across restarts.
import { execFile } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { lchown, mkdir, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { inDocker } from '../../actors/node/drivers/network/in-docker.ts';
import {
  readWriter,
  recallWriter,
  saveWriter,
  withTwin,
} from '../../actors/node/drivers/storage/real-snapshots/writer-file.ts';
import { readBootId } from '../../actors/node/drivers/storage/real-snapshots/writer-origin.ts';
import {
  isHeld,
  type WriterMemory,
  type WriterSchedule,
  withMarks,
  withSchedule,
} from '../../actors/node/ports/writer-memory.ts';
import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import type { Clock } from '../../messaging/ports.ts';
import { orElse } from '../../schemas/errors.ts';
import type { ClusterPlan, StateDirectory } from '../state/state-directory.ts';
import { programPath } from '../supervision/roles.ts';
import { isBackup } from './backup-file.ts';
import { isInherited, memoryFilesOf } from './former-schedule.ts';
import { readRepositoryConfig } from './repository/config.ts';
import { holdNotice, twoWriters } from './two-writers.ts';

/** The longest wait before the first backup, between looks at the clock, and before a retry. */
const MAX_PAUSE_MS = 60_000;
const BACKUP_TIMEOUT_MS = 12 * 3_600_000;
const MAX_OUTPUT_BYTES = 16 * 2 ** 20;
const LAST_BACKUP_VERSION = 1;
const PROGRESS_LINE = /^.* … \d+ s\n/gm;
/** The part of a name after its prefix: the time in UTC, and the suffix of a file that is still being written. */
const NAME = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z\.backup(\.\d+\.new)?$/;
/** Matches the warnings about streams that a backup should hold, unlike those in memory or of other accounts. */
const OMISSION = /the backup lacks (?!these streams, because (?!they could not be read))/;

/** The file beside a backup that has its warnings about omitted streams, if there were any. */
export const omissionsPath = (backup: string): string => `${backup}.omitted`;

export interface BackupSchedule {
  readonly intervalMs: number;
  /** The number of backups to keep. */
  readonly retention: number;
  /** An absolute path. Default: `backups` in the state directory. */
  readonly directory?: string;
  readonly keys: boolean;
  /** The absolute path of the file that names a repository, to which each backup is uploaded. */
  readonly repositoryConfig?: string;
  // COMPAT(0.4.0): absent in a schedule of that release, whose disk may have no room for streams.
  readonly streams?: boolean;
}

export const LACKS_STREAMS = 'scheduled backups lack streams, buckets, consumers and stored facts';
export const CHOOSE_STREAMS =
  'restart with --backup-streams to include them, or with --no-backup-streams to keep it so';

export function scheduleWarnings(schedule: BackupSchedule | undefined): string[] {
  const warnings = schedule && schedule.streams === undefined ? [`${LACKS_STREAMS}: ${CHOOSE_STREAMS}`] : [];
  try {
    if (schedule?.repositoryConfig) readRepositoryConfig(schedule.repositoryConfig);
  } catch (error) {
    warnings.push(`this machine's backups are not uploaded: ${(error as Error).message}`);
  }
  return warnings;
}

export function writerSchedule({ intervalMs, retention }: BackupSchedule): WriterSchedule {
  return { bootId: readBootId(), intervalMs, retention };
}

/** The backups of one computer. Other computers and clusters can share the directory. */
export interface BackupSeries extends BackupSchedule {
  readonly directory: string;
  readonly prefix: string;
  /** The files that this process is writing or uploading. Neither the retention nor another upload takes them. */
  readonly inUse: Set<string>;
  /** The file that says which backups this computer has made. Absent if they are in its state directory. */
  readonly memoryFile?: string;
  /** The file with the mark of its last backup. It stays when a user deletes the memory to resume rotation. */
  readonly lastBackupFile: string;
  /** The marks that could not be written to those files yet, as on a full disk. */
  readonly unsavedMarks: Set<string>;
  /** The file that says which backups it has uploaded. */
  readonly uploadsMemoryFile: string;
  /** The file with the outcome of its last upload, if the backups are not in its state directory. */
  readonly lastUploadFile: string;
}

export function backupSeries(
  paths: StateDirectory,
  { backups, cluster, node }: ClusterPlan,
): BackupSeries | undefined {
  if (!backups) return undefined;
  const prefix = `${encodeURIComponent(cluster)}@${encodeURIComponent(node)}-`;
  const directory = backups.directory ?? paths.backups;
  const memoryFile = directory === paths.backups ? undefined : memoryFilesOf(paths).backups;
  const memory = {
    memoryFile,
    lastBackupFile: join(paths.directory, 'last-backup.json'),
    unsavedMarks: new Set<string>(),
    uploadsMemoryFile: memoryFilesOf(paths).uploads,
    lastUploadFile: join(paths.directory, 'last-upload.json'),
  };
  return { ...backups, directory, prefix, inUse: new Set(), ...memory };
}

interface BackupFile {
  readonly path: string;
  readonly takenAt: number;
  readonly isComplete: boolean;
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
      return [{ path: join(directory, name), takenAt: timeOf(match[0]), isComplete: match[7] === undefined }];
    });
}

/** The size shows whose file it is if a twin that runs 0.9, and so claims no name, has replaced it. */
async function markOf(path: string): Promise<string | undefined> {
  const found = await stat(path).catch(() => undefined);
  return found && `${basename(path)} ${found.size}`;
}

/** `own` has the complete files that this computer has made or adopted, newest first. */
export async function recallFiles(
  series: BackupSeries,
): Promise<{ own: BackupFile[]; memory?: WriterMemory }> {
  const complete = (await filesOf(series)).filter(({ isComplete }) => isComplete);
  if (!series.memoryFile) return { own: complete };
  const marks = new Map<BackupFile, string>();
  for (const file of complete) {
    const mark = await markOf(file.path);
    if (mark) marks.set(file, mark);
  }
  const present = [...marks].flatMap(([{ path }, mark]) => [mark, basename(path)]);
  const times = complete.map(({ takenAt }) => takenAt);
  const adopted = isInherited(series.memoryFile, times) ? [] : present;
  const recalled = recallWriter(series.memoryFile, series.directory, adopted);
  const memory = withMarks(recalled, [...series.unsavedMarks]);
  const made = new Set(memory.made);
  const own = [...marks.keys()].filter((one) => made.has(marks.get(one)!) || made.has(basename(one.path)));
  return { own, memory: own.length < marks.size ? withTwin(memory) : memory };
}

/** Until the file is complete, its mark is only its name. A state directory that is full must not stop the backups. */
async function remember(
  series: BackupSeries,
  file: string,
  log?: ScheduleOptions['log'],
): Promise<WriterMemory | undefined> {
  const { memory: recalled } = await recallFiles(series);
  const { memoryFile, unsavedMarks } = series;
  if (!recalled || !memoryFile) return undefined;
  const name = basename(file);
  const memory = withSchedule(recalled, writerSchedule(series), timeOf(name.slice(series.prefix.length)));
  const made = memory.made.filter((mark) => mark !== name);
  const mark = (await markOf(file)) ?? name;
  unsavedMarks.add(mark);
  try {
    if (mark !== name)
      await writeDurably(series.lastBackupFile, JSON.stringify({ version: LAST_BACKUP_VERSION, mark }));
    await saveWriter(memoryFile, withMarks({ ...memory, made }, [mark]));
    unsavedMarks.clear();
  } catch (error) {
    log?.(`cannot record the backup in the state directory, and will try again: ${(error as Error).message}`);
  }
  return memory;
}

/** After a restart, a backup without its mark would pass for a twin's. */
async function saveUnsavedMarks(series: BackupSeries): Promise<void> {
  if (series.unsavedMarks.size === 0) return;
  const [newest] = (await recallFiles(series)).own;
  if (newest) await remember(series, newest.path);
}

/** Adopts the backups of an earlier release at the start, before a clone of this computer can add its own. */
async function adoptBackups(series: BackupSeries): Promise<void> {
  if (!series.memoryFile || readWriter(series.memoryFile)?.place) return;
  const { own, memory } = await recallFiles(series);
  // An empty directory may be a share that is not mounted yet.
  if (own.length > 0) await saveWriter(series.memoryFile, memory!).catch(() => {});
}

function readLastMark({ memoryFile, lastBackupFile }: BackupSeries): string | undefined {
  const saved = memoryFile && orElse(undefined, () => JSON.parse(readFileSync(lastBackupFile, 'utf8')));
  return saved?.version === LAST_BACKUP_VERSION ? saved.mark : undefined;
}

/**
 * Ignores backups from the future, so that a clock that was set back suspends nothing. An adopted backup can be a
 * twin's, so none counts that is newer than the last one that this computer has recorded.
 */
export async function latestBackup(series: BackupSeries, now: number): Promise<BackupFile | undefined> {
  const last = readLastMark(series);
  for (const file of (await recallFiles(series)).own) {
    if (file.takenAt > now) continue;
    // A mark begins with the file's name, and names sort by time.
    if (last === undefined || basename(file.path) < last.split(' ')[0]!) return file;
    const mark = await markOf(file.path);
    if (mark && (mark === last || series.unsavedMarks.has(mark))) return file;
  }
  return undefined;
}

export interface ScheduleOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly log: (line: string) => void;
  /** Resolves to the warnings. */
  readonly backUp: (file: string) => Promise<readonly string[]>;
}

/** Runs until `signal` is aborted. A failed backup is logged and retried, and deletes nothing. */
export async function runBackupSchedule(
  series: BackupSeries,
  { clock, signal, log, backUp }: ScheduleOptions,
): Promise<void> {
  const maxPauseMs = Math.min(series.intervalMs, MAX_PAUSE_MS);
  await adoptBackups(series);
  // Not retry(): it is a schedule, which goes on after a success.
  for (let pauseMs = maxPauseMs; ; ) {
    await clock.sleep(pauseMs, signal);
    await saveUnsavedMarks(series);
    if (signal.aborted) return;
    const now = clock.now();
    const latest = await latestBackup(series, now);
    const dueInMs = latest ? latest.takenAt + series.intervalMs - now : 0;
    pauseMs = dueInMs > 0 ? Math.min(dueInMs, maxPauseMs) : maxPauseMs;
    if (dueInMs > 0) continue;
    const time = new Date(now).toISOString().replace(/[-:]|\.\d+/g, '');
    const file = join(series.directory, `${series.prefix}${time}.backup`);
    series.inUse.add(file);
    try {
      await createDirectory(series.directory);
      const warnings = await withClaim(series, file, () => remember(series, file).then(() => backUp(file)));
      for (const warning of warnings) log(warning);
      await recordOmissions(file, warnings);
      const memory = await remember(series, file, log);
      await giveToFolderOwner(file);
      log(`saved a backup to ${file}`);
      const notice = holdNotice(memory);
      if (notice) log(notice);
      const twin = series.memoryFile && twoWriters(series.memoryFile, 'directory');
      if (twin) log(`${twin.found}; ${twin.remedy}`);
      else if (memory?.twinName === undefined) await prune(series, file, memory);
    } catch (error) {
      if (!signal.aborted) log(`the scheduled backup failed: ${(error as Error).message}`);
    }
    series.inUse.delete(file);
    series.unsavedMarks.delete(basename(file));
  }
}

/**
 * Twins are due in the same second, and so choose the same name. Only the one that creates the claim writes the file.
 * A claim has the name of an unfinished backup, so the retention removes one that a crash has left.
 */
async function withClaim<T>(series: BackupSeries, file: string, write: () => Promise<T>): Promise<T> {
  if (!series.memoryFile) return write();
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
  const omissions = warnings.filter((warning) => OMISSION.test(warning));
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

/** Keeps the newest backup that has all streams, even beyond the retention. Removes what interrupted backups left. */
async function prune(series: BackupSeries, newest: string, memory?: WriterMemory): Promise<void> {
  const isWhole = (path: string) => !existsSync(omissionsPath(path));
  let kept = 1;
  let hasWhole = isWhole(newest);
  for (const { path, takenAt, isComplete } of await filesOf(series)) {
    if (path === newest || (isComplete && !(await isBackup(path)))) continue;
    if (isComplete && (kept < series.retention || (!hasWhole && isWhole(path)))) {
      kept += 1;
      hasWhole ||= isWhole(path);
    } else if (!series.inUse.has(path) && !isHeld(memory, takenAt)) await remove(path);
  }
}

export function contentFlags({ keys, streams }: BackupSchedule): string[] {
  return [...(keys ? ['--keys'] : []), ...(streams ? [] : ['--no-streams'])];
}

/** Runs `troupe backup` as a process, because it holds all records in memory and blocks to compress them. */
export function backUpInChildProcess(
  paths: StateDirectory,
  flags: readonly string[],
  { signal }: Pick<ScheduleOptions, 'signal'>,
): ScheduleOptions['backUp'] {
  // The context file alone selects the cluster.
  const env = { ...process.env, TROUPE_SERVER: undefined, TROUPE_CLUSTER: undefined };
  return (file) =>
    new Promise((resolve, reject) => {
      const args = [programPath(), 'backup', file, '--directory', paths.directory, ...flags];
      execFile(
        process.execPath,
        args,
        { env, signal, timeout: BACKUP_TIMEOUT_MS, maxBuffer: MAX_OUTPUT_BYTES },
        (error, _stdout, stderr) => {
          const output = stderr.replace(PROGRESS_LINE, '').trim();
          if (error) return reject(new Error(output.replace(/^error: /m, '') || error.message));
          resolve(output.split('\n').filter(Boolean));
        },
      );
    });
}
