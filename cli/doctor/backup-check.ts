// Checks that scheduled backups are being taken and uploaded, and lists those that this machine does not delete, and
// the streams that are in none.

import { existsSync, readFileSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { type Check, ok, warning } from '../../daemon/checks/check.ts';
import { loadContext } from '../../daemon/context.ts';
import { shellWord } from '../../daemon/printed-command.ts';
import {
  type ClusterPlan,
  readPlan,
  type StateDirectory,
  statePaths,
} from '../../daemon/state/state-directory.ts';
import { DEFAULT_BACKUPS, DEFAULT_BACKUPS_PID, namesIn } from '../../daemon/state/state-files.ts';
import { BackupAccounts } from '../../daemon/store/backup-accounts.ts';
import {
  type BackupSeries,
  backupSeries,
  backupsOf,
  latestBackup,
  omissionsPath,
} from '../../daemon/store/backup-schedule.ts';
import { readOwnUploads } from '../../daemon/store/repository/own-uploads.ts';
import { readUploadStatus } from '../../daemon/store/repository/scheduled-uploads.ts';
import { streamList } from '../../daemon/store/saved-stream.ts';
import { roleProcesses } from '../../daemon/supervision/roles.ts';
import type { Clock } from '../../messaging/ports.ts';
import { undecidedStreams } from '../../migrations/state-directory/backup-streams.ts';
import { isWrittenBy } from '../../schemas/backup-expiry.ts';
import { orElse } from '../../schemas/errors.ts';
import { groupBy } from '../../schemas/group-by.ts';
import { timestamp } from '../../schemas/time.ts';

/** Allows for a backup in progress, and for the wait after a start. */
const GRACE_MS = 600_000;
const SCHEDULE = 'restart with --backup-interval';

export async function backupChecks(directory: string, now: number): Promise<Check[]> {
  const paths = statePaths(directory);
  const plan = readPlan(paths);
  const series = plan && backupSeries(paths, plan);
  if (!series) return plan && !plan.joined ? [checkUnscheduled(plan), ...checkFormerDefault(directory)] : [];
  if (series.isDefault) return [await checkDefault(series, paths, now)];
  const contents = undecidedStreams(series).map(({ problem, remedy }) =>
    warning('backup contents', problem, remedy),
  );
  const uploads = series.repositoryConfig ? [await checkUploads(series, paths.log('up'), now)] : [];
  const others = [...(await checkOtherWriters(series, directory)), ...checkFormerDefault(directory)];
  return [await checkLatest(series, paths.log('up'), now), ...uploads, ...others, ...contents];
}

function checkUnscheduled({ flags, embedded }: ClusterPlan): Check {
  if (flags?.backupInterval !== undefined) return ok('backups', 'turned off with --backup-interval');
  return warning(
    'backups',
    'none are scheduled',
    embedded ? 'take them regularly with the backup command' : SCHEDULE,
  );
}

function checkFormerDefault(directory: string): Check[] {
  const folder = join(directory, DEFAULT_BACKUPS);
  if (namesIn(folder).length === 0) return [];
  const found = `${folder} has backups of the default schedule, which no longer deletes them`;
  return [warning('backup rotation', found, `if you no longer need them, run "rm -r ${shellWord(folder)}"`)];
}

async function checkDefault(series: BackupSeries, paths: StateDirectory, now: number): Promise<Check> {
  const supervisor = roleProcesses(paths.directory).find(({ role }) => role === 'up');
  const scheduler = orElse(0, () => Number(readFileSync(join(paths.directory, DEFAULT_BACKUPS_PID), 'utf8')));
  if (supervisor && supervisor.pid !== scheduler)
    return warning(
      'backups',
      'none are taken, because an earlier release of Troupe still runs the cluster',
      'restart the cluster to complete the upgrade',
    );
  const check = await checkLatest(series, paths.log('up'), now);
  // Each start writes the plan.
  const hasJustStarted = now < statSync(paths.plan).mtimeMs + GRACE_MS;
  const found = `the objects, every 12 hours, on the store's disk; ${check.found}`;
  return hasJustStarted ? ok(check.name, found) : { ...check, found };
}

/** Names the streams of the cluster that this machine's schedule does not save. */
export async function unsavedStreamChecks(directory: string, clock: Clock): Promise<Check[]> {
  const paths = statePaths(directory);
  const plan = readPlan(paths);
  const context = plan && !plan.joined ? await loadContext(paths.context) : undefined;
  if (!plan || !context) return [];
  const name = 'stream backups';
  const { cluster, server, ...credentials } = context;
  await using accounts = new BackupAccounts(
    { cluster, clock },
    { url: server, credentials },
    plan.natsSigner,
  );
  const listing = await accounts.list().catch((error: Error) => error);
  if (listing instanceof Error) return [ok(name, `not checked: ${listing.message}`)];
  const inMemory = listing.streams.filter(({ config }) => config?.storage === 'memory');
  const stored = [
    ...listing.streams.filter((one) => !inMemory.includes(one)),
    ...listing.excluded.filter(({ isGap }) => isGap),
  ];
  const checks: Check[] = [];
  // A schedule with streams reports its own gaps.
  if (stored.length > 0 && !plan.backups?.streams) {
    const fix = `${SCHEDULE} and --backup-streams`;
    checks.push(warning(name, `these streams are in no scheduled backup: ${streamList(stored)}`, fix));
  }
  if (inMemory.length > 0)
    checks.push(ok(name, `these streams are stored in memory, and in no backup: ${streamList(inMemory)}`));
  return checks;
}

async function checkOtherWriters(series: BackupSeries, stateDirectory: string): Promise<Check[]> {
  const name = series.writer();
  const files = (await backupsOf(series)).filter((one) => !isWrittenBy(name, one));
  const uploads = (series.repositoryConfig && readOwnUploads(stateDirectory).others) || [];
  const check = (place: string, all: readonly { writer?: string; takenAt: number }[], remedy: string) =>
    warning(
      'backup rotation',
      `${place} ${all.length} of the backups of machine ${all[0]!.writer}, up to ${timestamp(all[0]!.takenAt)}. ` +
        `This machine is ${name}, and does not delete them`,
      `if that is a former name or a machine that is gone, and you no longer need them, run ${remedy}`,
    );
  return [
    ...[...groupBy(files, ({ writer }) => writer).values()].map((all) => {
      const paths = all.flatMap(({ path, isIncomplete }) =>
        isIncomplete ? [path, omissionsPath(path)] : path,
      );
      const names = paths.map((path) => shellWord(basename(path)));
      const command = `cd ${shellWord(series.directory)} && rm ${names.join(' ')}`;
      return check(`${series.directory} has`, all, `"${command}"`);
    }),
    ...[
      ...groupBy(
        uploads.filter(({ writer }) => writer !== name),
        ({ writer }) => writer,
      ).values(),
    ].map((all) => {
      const command = `restic forget --prune ${all.map(({ id }) => id).join(' ')}`;
      const remedy = `"${command}" with the variables of ${series.repositoryConfig}`;
      return check('at the last upload, the repository had', all, remedy);
    }),
  ];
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
  const latest = await latestBackup(series, now);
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
