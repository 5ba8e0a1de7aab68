// Uploads the latest scheduled backup, and applies the retention to the repository. It runs beside the schedule, so a
// repository that is away delays no local backup.
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import {
  readWriter,
  recallWriter,
  saveWriter,
  withTwin,
} from '../../../actors/node/drivers/storage/real-snapshots/writer-file.ts';
import { isHeld, withMarks, withSchedule } from '../../../actors/node/ports/writer-memory.ts';
import { writeDurably } from '../../../messaging/nats-server/durable-file.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { storeKey } from '../../nats-server/encryption.ts';
import { readPlan, type StateDirectory } from '../../state/state-directory.ts';
import { readBackup } from '../backup-file.ts';
import {
  type BackupSeries,
  backupSeries,
  latestBackup,
  omissionsPath,
  recallFiles,
  type ScheduleOptions,
  writerSchedule,
} from '../backup-schedule.ts';
import { isInherited } from '../former-schedule.ts';
import type { Transfer } from '../saved-stream.ts';
import { holdNotice, twoWriters } from '../two-writers.ts';
import {
  backupsOfSchedule,
  expiredBackups,
  isSameSchedule,
  type StoredBackup,
  withUpload,
} from './catalogue.ts';
import { readRepositoryConfig } from './config.ts';
import { readOwnUploads, saveOwnUploads } from './own-uploads.ts';
import { BackupRepository } from './repository.ts';
import { checkIsPrivate, clusterLabels } from './transfers.ts';

const POLL_MS = 5_000;
const RETRY_MS = 60_000;
/** The status of 0.9 has this format, without a version. */
const STATUS_VERSION = 1;

export interface UploadStatus {
  /** The last file that was uploaded. */
  readonly uploaded?: { readonly path: string; readonly takenAt: number };
  /** What went wrong in the last attempt. */
  readonly problem?: string;
}

/**
 * A twin can write the file beside the backups too. So that file counts only until this computer has its own, as after
 * an upgrade or in a new state directory.
 */
function statusPaths({ directory, prefix, memoryFile, lastUploadFile }: BackupSeries): string[] {
  return [...(memoryFile ? [lastUploadFile] : []), join(directory, `${prefix}upload.json`)];
}

/** Without a file, the upload is repeated, and finds its snapshot. */
export async function readUploadStatus(series: BackupSeries): Promise<UploadStatus> {
  for (const path of statusPaths(series)) {
    const status = await readFile(path, 'utf8')
      .then(JSON.parse)
      .catch(() => undefined);
    const { version = STATUS_VERSION, ...fields } = status ?? {};
    if (status && version === STATUS_VERSION) return fields;
  }
  return {};
}

export interface UploadOptions extends Omit<ScheduleOptions, 'backUp'> {
  /** Resolves to the warnings. */
  readonly upload: (file: string) => Promise<readonly string[]>;
}

/** Runs until `signal` is aborted. A failed upload is logged and retried. */
export async function runUploads(
  series: BackupSeries,
  { clock, signal, log, upload }: UploadOptions,
): Promise<void> {
  let status = await readUploadStatus(series);
  /** The upload is another process, which knows only the marks that are in the state directory. */
  async function uploadRecorded(path: string): Promise<readonly string[]> {
    if ([...series.unsavedMarks].some((mark) => mark.startsWith(`${basename(path)} `)))
      throw new TroupeError('SETUP', 'the state directory cannot be written, so the backup is not recorded');
    return upload(path);
  }
  // Not retry(): it is a schedule, which goes on after a success.
  for (let pauseMs = POLL_MS; ; ) {
    await clock.sleep(Math.min(pauseMs, series.intervalMs), signal);
    if (signal.aborted) return;
    pauseMs = POLL_MS;
    const latest = await latestBackup(series, clock.now());
    if (!latest || latest.path === status.uploaded?.path || series.inUse.has(latest.path)) continue;
    const { path, takenAt } = latest;
    series.inUse.add(path);
    try {
      const warnings = await uploadRecorded(path).finally(() => series.inUse.delete(path));
      log(`uploaded ${path}`);
      const notice = holdNotice(readWriter(series.uploadsMemoryFile));
      if (notice) log(notice);
      const twin = twoWriters(series.uploadsMemoryFile, 'repository');
      if (twin) log(`${twin.found}; ${twin.remedy}`);
      status = { uploaded: { path, takenAt }, problem: warnings.join(' ') || undefined };
    } catch (error) {
      if (signal.aborted) return;
      status = { ...status, problem: `the upload of ${path} failed: ${(error as Error).message}` };
      pauseMs = RETRY_MS;
    }
    if (status.problem) log(status.problem);
    for (const file of statusPaths(series))
      await writeDurably(file, JSON.stringify({ version: STATUS_VERSION, ...status })).catch((error: Error) =>
        log(`cannot record the upload: ${error.message}`),
      );
  }
}

/**
 * Idempotent. Older backups are deleted only from a repository that has no twin of this writer, and passes
 * `restic check`. Errors: `SETUP`.
 */
export async function uploadScheduled(
  paths: StateDirectory,
  file: string,
  transfer: Transfer,
): Promise<void> {
  const plan = readPlan(paths);
  const series = plan && backupSeries(paths, plan);
  if (!plan || !series?.repositoryConfig)
    throw new TroupeError('SETUP', `${file} is not a backup of a schedule with a repository`);
  const config = readRepositoryConfig(series.repositoryConfig);
  const repository = new BackupRepository(config, transfer);
  const { backups } = await repository.list();
  const { own: local } = await recallFiles(series);
  const takenAt = local.find(({ path }) => path === file)?.takenAt;
  if (!takenAt) throw new TroupeError('SETUP', `${file} has been deleted, or another machine has written it`);
  const backup = await readBackup(file, storeKey(paths.nats), `cannot read ${file}`);
  checkIsPrivate(config, backup);
  const isIncomplete = existsSync(omissionsPath(file));
  const labels = { ...clusterLabels(backup), schedule: plan.node, isIncomplete, takenAt };
  const { uploaded } = await readUploadStatus(series);
  const name = basename(file);
  const isThisFile = (one: StoredBackup) =>
    isSameSchedule(one, labels) && one.name === name && (one.epoch ?? labels.epoch) === labels.epoch;
  const isUntagged = backups.some((one) => isThisFile(one) && one.epoch === undefined);
  const lastName = isUntagged ? name : uploaded && basename(uploaded.path);
  const own = withUpload(readOwnUploads(paths.directory), backups, labels, lastName);
  await saveOwnUploads(paths.directory, own);

  const stored = backupsOfSchedule(backups, labels, own);
  const memoryFile = series.uploadsMemoryFile;
  const marks = stored.flatMap(({ mark }) => mark ?? []);
  const times = stored.map((one) => one.takenAt);
  const isCopy = isInherited(memoryFile, times);
  const recalled = recallWriter(memoryFile, config.repository, isCopy ? [] : marks);
  const known = withSchedule(recalled, writerSchedule(series), takenAt);
  const made = new Set(known.made);
  // COMPAT(0.9.0): its uploads have no mark, and it remembers only the last one.
  const isMadeHere = (one: StoredBackup) =>
    one.mark === undefined
      ? !uploaded || one.takenAt <= uploaded.takenAt || local.some(({ path }) => basename(path) === one.name)
      : made.has(one.mark);
  const memory = !isCopy && stored.every(isMadeHere) ? known : withTwin(known);
  const earlier = backups.find((one) => isThisFile(one) && isMadeHere(one));
  const mark = randomUUID();
  await saveWriter(memoryFile, withMarks(memory, earlier ? [] : [mark]));
  const added = earlier ?? (await repository.upload(file, { ...labels, mark, twinName: memory.twinName }));
  if (memory.twinName !== undefined) return;
  try {
    const expired = expiredBackups(backups, added, series.retention, own);
    await repository.expire(expired.filter((one) => !isHeld(memory, one.takenAt)));
  } catch (error) {
    if (!hasCode(error, 'SETUP')) throw error;
    transfer.warn(`old backups are not being deleted from ${config.repository}: ${error.message}`);
  }
}
