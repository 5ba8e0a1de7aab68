// What the tags of a repository's snapshots say about the backups in them: which one a restore takes, and which have
// expired. Pure.
import { TroupeError } from '../../../schemas/errors.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { StoredSnapshot } from '../../../schemas/volume/snapshot-tags.ts';

/** Every snapshot of a backup has this tag, and holds one backup file. */
const BACKUP_TAG = 'troupe-backup';
const INCOMPLETE_TAG = 'incomplete';
const MAX_CHOICES = 10;

export interface BackupLabels {
  readonly cluster: string;
  /** A restore keeps it, and a new cluster of the same name has another. */
  readonly clusterUid: string;
  /** The node whose schedule took the backup. Absent for a manual one. */
  readonly schedule?: string;
  /** True if a scheduled backup lacks streams or consumers that it normally holds. */
  readonly isIncomplete?: boolean;
  /** Epoch milliseconds. */
  readonly takenAt: number;
}

export interface StoredBackup extends BackupLabels {
  readonly id: string;
  /** The name of the file in the snapshot. */
  readonly name: string;
}

export const shortId = ({ id }: Pick<StoredBackup, 'id'>): string => id.slice(0, 8);

export function tagsOf(
  { cluster, clusterUid, schedule, isIncomplete }: BackupLabels,
  file?: string,
): string[] {
  const values = Object.entries({ cluster, 'cluster-uid': clusterUid, schedule, file });
  const tags = values.flatMap(([key, value]) => (value ? `${key}=${encodeURIComponent(value)}` : []));
  return [BACKUP_TAG, ...tags, ...(isIncomplete ? [INCOMPLETE_TAG] : [])];
}

/** The snapshots that are backups, newest first. */
export function backupsIn(snapshots: readonly StoredSnapshot[]): StoredBackup[] {
  const tagged = snapshots.filter(({ tags }) => tags.includes(BACKUP_TAG));
  const backups = tagged.map(({ id, takenAt, tags }) => {
    const values = new URLSearchParams(tags.join('&'));
    return {
      id,
      name: values.get('file') ?? '',
      cluster: values.get('cluster') ?? '',
      clusterUid: values.get('cluster-uid') ?? '',
      schedule: values.get('schedule') ?? undefined,
      isIncomplete: tags.includes(INCOMPLETE_TAG),
      takenAt,
    };
  });
  return backups.sort((left, right) => right.takenAt - left.takenAt);
}

/** `selector` is `latest` or the start of an ID. Errors: `SETUP` unless it means exactly one backup. */
export function chooseBackup(all: readonly StoredBackup[], selector: string, cluster?: string): StoredBackup {
  if (all.length === 0) throw new TroupeError('SETUP', 'the repository has no backup of a cluster');
  const newest = [...new Map(all.toReversed().map((one) => [one.clusterUid, one])).values()];
  const matches =
    selector === 'latest'
      ? newest.filter((one) => cluster === undefined || one.cluster === cluster)
      : all.filter(({ id }) => id.startsWith(selector));
  if (matches.length === 1) return matches[0]!;
  const wanted = selector === 'latest' ? `of cluster "${cluster}"` : selector;
  const problem =
    matches.length === 0
      ? `the repository has no backup ${wanted}. The latest of each cluster is:`
      : `"${selector}" matches the backups of several clusters. Pass one of these IDs:`;
  const choices = (matches.length === 0 ? newest : matches)
    .slice(0, MAX_CHOICES)
    .map((one) => `  ${shortId(one)}  ${timestamp(one.takenAt)}  ${tagsOf(one).slice(1).join(' ')}`);
  throw new TroupeError('SETUP', [problem, ...choices].join('\n'));
}

export const isSameSchedule = (left: BackupLabels, right: BackupLabels): boolean =>
  left.schedule !== undefined && left.schedule === right.schedule && left.clusterUid === right.clusterUid;

/** Applies the retention of scheduled files to the schedule of `added`: the newest complete backup always stays. */
export function expiredBackups(
  all: readonly StoredBackup[],
  added: StoredBackup,
  retention: number,
): StoredBackup[] {
  const series = [added, ...all.filter((one) => isSameSchedule(one, added) && one.id !== added.id)];
  const complete = series.find(({ isIncomplete }) => !isIncomplete);
  return series.slice(retention).filter((one) => one !== complete);
}
