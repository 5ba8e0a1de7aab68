// The flags that schedule backups.
import { resolve } from 'node:path';
import type { Command } from 'commander';
import type { BackupSchedule } from '../../daemon/state/state-directory.ts';
import { DEFAULT_RETENTION } from '../../daemon/store/backup-schedule.ts';
import { UsageError } from '../errors.ts';
import { parseDuration } from '../print/time.ts';
import type { ForgetFlags } from './remembered-flags.ts';

/** File names have a resolution of one second. */
const MIN_INTERVAL_MS = 1_000;

export interface BackupFlags extends ForgetFlags {
  readonly backupInterval?: string;
  readonly backupRetention?: string;
  readonly backupDirectory?: string;
  readonly backupRepositoryConfig?: string;
  readonly backupKeys?: boolean;
  readonly backupStreams?: boolean;
}

export function declareBackups(on: Command): Command {
  return (
    on
      .option(
        '--backup-interval <duration>',
        'take a backup this often, such as 6h; 0 for none (default: 12h, of the objects of a private store)',
      )
      .option('--backup-retention <count>', `scheduled backups to keep (default: ${DEFAULT_RETENTION})`)
      // The flag is remembered, and the next start can have another working directory.
      .option(
        '--backup-directory <path>',
        'where to keep them (default: backups in the state directory)',
        (path: string) => resolve(path),
      )
      .option(
        '--backup-repository-config <path>',
        'also upload them to the restic repository that this file names',
        (path: string) => resolve(path),
      )
      .option('--backup-keys', "include the cluster's keys in scheduled backups")
      .option('--backup-streams', 'include streams and buckets in them (default: on for a new schedule)')
  );
}

/** Undefined unless the user has chosen a schedule. A `previous` schedule keeps its contents. Errors: a UsageError. */
export function parseBackupFlags(
  flags: BackupFlags,
  command: string,
  previous?: BackupSchedule,
): BackupSchedule | undefined {
  const {
    backupInterval: interval,
    backupRetention: count,
    backupDirectory: directory,
    backupRepositoryConfig: repositoryConfig,
    backupKeys: keys = false,
  } = flags;
  const invalid = (flag: string, value: string | undefined, expected: string) =>
    new UsageError(`invalid argument "${value}" for "${flag}" flag: must be ${expected}`, command);
  if (interval === undefined) {
    if (repositoryConfig !== undefined)
      throw new UsageError('--backup-repository-config requires --backup-interval', command);
    if (count === undefined && directory === undefined && !keys && !flags.backupStreams) return undefined;
    throw new UsageError(
      '--backup-retention, --backup-directory, --backup-streams and --backup-keys require --backup-interval',
      command,
    );
  }
  if (!/^[1-9]\d{0,5}$/.test(String(count ?? DEFAULT_RETENTION)))
    throw invalid('--backup-retention', count, 'a number from 1 to 999999');
  const intervalMs = parseDuration(interval) ?? -1;
  if (intervalMs === 0) return undefined;
  if (intervalMs < MIN_INTERVAL_MS)
    throw invalid('--backup-interval', interval, '0 or a duration of at least 1s, such as 6h');
  const isKept = previous !== undefined && !flags.forget?.includes('backupStreams');
  const streams = flags.backupStreams ?? (isKept ? previous.streams : true);
  return {
    intervalMs,
    retention: Number(count ?? DEFAULT_RETENTION),
    directory,
    keys,
    streams,
    repositoryConfig,
  };
}
