// Checks that scheduled backups are being taken and uploaded.
import { existsSync } from 'node:fs';
import { type Check, ok, warning } from '../../daemon/checks/check.ts';
import { readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import {
  type BackupSeries,
  backupSeries,
  CHOOSE_STREAMS,
  LACKS_STREAMS,
  latestBackup,
  omissionsPath,
} from '../../daemon/store/backup-schedule.ts';
import { isUnrecorded } from '../../daemon/store/former-schedule.ts';
import { readUploadStatus } from '../../daemon/store/repository/scheduled-uploads.ts';
import { twoWriters } from '../../daemon/store/two-writers.ts';
import { timestamp } from '../../schemas/time.ts';

/** Allows for a backup in progress, and for the wait after a start. */
const GRACE_MS = 600_000;

export async function backupChecks(directory: string, now: number): Promise<Check[]> {
  const paths = statePaths(directory);
  const plan = readPlan(paths);
  const series = plan && backupSeries(paths, plan);
  if (!series) return [];
  const contents =
    series.streams === undefined ? [warning('backup contents', LACKS_STREAMS, CHOOSE_STREAMS)] : [];
  const uploads = series.repositoryConfig ? [await checkUploads(series, paths.log('up'), now)] : [];
  const twins = [
    series.memoryFile && twoWriters(series.memoryFile, 'directory'),
    series.repositoryConfig && twoWriters(series.uploadsMemoryFile, 'repository'),
  ].flatMap((twin) => (twin ? warning('backup rotation', twin.found, twin.remedy) : []));
  return [await checkLatest(series, paths.log('up'), now), ...uploads, ...twins, ...contents];
}

async function checkUploads(series: BackupSeries, log: string, now: number): Promise<Check> {
  const name = 'backup uploads';
  const { uploaded, problem } = await readUploadStatus(series);
  if (problem)
    return warning(name, problem, `run "restic check" with the variables of ${series.repositoryConfig}`);
  const fix = `the cluster must be running; see ${log} for errors`;
  if (!uploaded) return warning(name, 'none yet', fix);
  const found = `the latest in the repository was taken at ${timestamp(uploaded.takenAt)}`;
  const isOverdue = now > uploaded.takenAt + series.intervalMs + GRACE_MS;
  return isOverdue ? warning(name, `overdue: ${found}`, fix) : ok(name, found);
}

async function checkLatest(series: BackupSeries, log: string, now: number): Promise<Check> {
  // COMPAT(0.9.0): its schedule takes all backups for its own.
  const ownsAll = series.memoryFile !== undefined && isUnrecorded(series.memoryFile);
  const latest = await latestBackup(ownsAll ? { ...series, memoryFile: undefined } : series, now);
  const fix = `the cluster must be running; see ${log} for errors`;
  if (!latest) return warning('backups', `none in ${series.directory} yet`, fix);
  const found = `the latest is ${latest.path}`;
  const isOverdue = now > latest.takenAt + series.intervalMs + GRACE_MS;
  if (isOverdue) return warning('backups', `overdue: ${found}`, fix);
  const omissions = omissionsPath(latest.path);
  return existsSync(omissions)
    ? warning('backups', `${found}, and it lacks streams or consumers`, `see ${omissions} for the causes`)
    : ok('backups', found);
}
