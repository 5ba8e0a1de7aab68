// What the tags of a repository's snapshots say about the backups in them: which one a restore takes, and which have
// expired. Pure.

import { epochStartMs } from '../../../actors/runtime/index.ts';
import { expiryOf } from '../../../migrations/backups/expiry.ts';
import {
  type FormerLabels,
  formerLabelsIn,
  formerTagsOf,
  isOwnUntagged,
  type UntaggedUploads,
  untaggedUploads,
  writerNameOf,
} from '../../../migrations/backups/tags.ts';
import { deletableBackups, type ScheduledBackup } from '../../../schemas/backup-expiry.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { groupBy } from '../../../schemas/group-by.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { StoredSnapshot } from '../../../schemas/volume/snapshot-tags.ts';

/** Every snapshot of a backup has this tag, and holds one backup file. */
const BACKUP_TAG = 'troupe-backup';
const INCOMPLETE_TAG = 'incomplete';
const MAX_CHOICES = 10;
/** A copy counts as gone once its original has a backup that is this much newer than the copy's last. */
const COPY_SILENCE_MS = 24 * 3_600_000;

export interface BackupLabels extends ScheduledBackup, FormerLabels {
  readonly cluster: string;
  /** A restore keeps it, and a new cluster of the same name has another. */
  readonly clusterUid: string;
  /** The revision of the store's epoch, which members share and each restore changes. Absent if 0.8 uploaded it. */
  readonly epoch?: number;
  /** The node whose schedule took the backup. Absent for a manual one. */
  readonly schedule?: string;
}

export interface StoredBackup extends BackupLabels {
  readonly id: string;
  /** The name of the file in the snapshot. */
  readonly name: string;
}

export const shortId = ({ id }: Pick<StoredBackup, 'id'>): string => id.slice(0, 8);

export function tagsOf(labels: BackupLabels, file?: string): string[] {
  const { cluster, clusterUid, epoch, schedule, writer, writerSince, expiresAt, isIncomplete } = labels;
  const values = Object.entries({
    cluster,
    'cluster-uid': clusterUid,
    epoch: epoch?.toString(),
    schedule,
    writer,
    'writer-since': writerSince?.toString(),
    expires: expiresAt?.toString(),
    ...formerTagsOf(labels),
    file,
  });
  const tags = values.flatMap(([key, value]) => (value ? `${key}=${encodeURIComponent(value)}` : []));
  return [BACKUP_TAG, ...tags, ...(isIncomplete ? [INCOMPLETE_TAG] : [])];
}

/** The snapshots that are backups, newest first. */
export function backupsIn(snapshots: readonly StoredSnapshot[]): StoredBackup[] {
  const tagged = snapshots.filter(({ tags }) => tags.includes(BACKUP_TAG));
  const backups = tagged.map(({ id, takenAt, tags }) => {
    const values = new URLSearchParams(tags.join('&'));
    const numberOf = (key: string) => (values.has(key) ? Number(values.get(key)) : undefined);
    return {
      id,
      name: values.get('file') ?? '',
      cluster: values.get('cluster') ?? '',
      clusterUid: values.get('cluster-uid') ?? '',
      epoch: numberOf('epoch'),
      schedule: values.get('schedule') ?? undefined,
      writer: values.get('writer') ?? undefined,
      writerSince: numberOf('writer-since'),
      expiresAt: numberOf('expires'),
      ...formerLabelsIn(values),
      isIncomplete: tags.includes(INCOMPLETE_TAG),
      takenAt,
    };
  });
  return backups.sort((left, right) => right.takenAt - left.takenAt);
}

/**
 * `selector` is `latest` or the start of an ID. `liveRevision` is the current one of the target, if that runs.
 * Errors: `SETUP` unless the selector means exactly one backup.
 */
export function chooseBackup(
  all: readonly StoredBackup[],
  selector: string,
  cluster?: string,
  liveRevision = Number.POSITIVE_INFINITY,
): StoredBackup {
  if (all.length === 0) throw new TroupeError('SETUP', 'the repository has no backup of a cluster');
  const newest = [...new Map(all.toReversed().map((one) => [one.clusterUid, one])).values()];
  const matches =
    selector === 'latest'
      ? newest.filter((one) => cluster === undefined || one.cluster === cluster)
      : all.filter(({ id }) => id.startsWith(selector));
  if (matches.length === 1) {
    if (selector === 'latest') refuseLaterEpoch(matches[0]!, all, liveRevision);
    if (selector === 'latest') refuseSecondWriter(matches[0]!, all);
    const rivals = selector === 'latest' ? rivalsOf(matches[0]!, all) : [];
    if (rivals.length === 0) return matches[0]!;
    const cause = `cluster "${matches[0]!.cluster}" and a restored copy of it both write to this repository`;
    throw choiceError(`"latest" is ambiguous, because ${cause}. Pass one of these IDs:`, [
      ...matches,
      ...rivals,
    ]);
  }
  const wanted = selector === 'latest' ? `of cluster "${cluster}"` : selector;
  const problem =
    matches.length === 0
      ? `the repository has no backup ${wanted}. The latest of each cluster is:`
      : `"${selector}" matches the backups of several clusters. Pass one of these IDs:`;
  throw choiceError(problem, matches.length === 0 ? newest : matches);
}

/** A store's revisions are above all of its epochs, so a backup with a higher epoch is of another store. */
function refuseLaterEpoch(newest: StoredBackup, all: readonly StoredBackup[], liveRevision: number): void {
  const isReached = ({ epoch = 0 }: StoredBackup) => epoch <= liveRevision;
  if (isReached(newest)) return;
  const earlier = all.filter((one) => one.clusterUid === newest.clusterUid && isReached(one));
  const cause = `backup ${shortId(newest)} is of a restored copy, not of the running cluster`;
  throw choiceError(`"latest" is ambiguous, because ${cause}. Pass one of these IDs:`, [
    newest,
    ...earlier.slice(0, 1),
  ]);
}

/**
 * A machine that was renamed has written nothing under its former name since it began under the new one. A name that
 * has done so is a second writer, until its last backup expires.
 */
function refuseSecondWriter(newest: StoredBackup, all: readonly StoredBackup[]): void {
  if (writerNameOf(newest) === undefined) return;
  const named = all.filter((one) => isSameSchedule(one, newest) && writerNameOf(one) !== undefined);
  const [own, ...others] = groupBy(named, writerNameOf).values();
  const since = newest.writerSince ?? own?.at(-1)?.takenAt ?? 0;
  const writing = others
    .map(([last]) => last!)
    .filter((last) => last.takenAt >= since && expiryOf(last) > newest.takenAt);
  if (writing.length === 0) return;
  const cause = `node "${newest.schedule}" and a copy of its machine both write to this repository`;
  throw choiceError(`"latest" is ambiguous, because ${cause}. Pass one of these IDs:`, [newest, ...writing]);
}

function choiceError(problem: string, choices: readonly StoredBackup[]): TroupeError {
  const lines = choices.slice(0, MAX_CHOICES).map((one) => {
    const tags = tagsOf({ ...one, writerSince: undefined, expiresAt: undefined }).slice(1);
    const line = `  ${shortId(one)}  ${timestamp(one.takenAt)}  ${tags.join(' ')}`;
    return one.epoch ? `${line} (${describeEpoch(one.epoch)})` : line;
  });
  return new TroupeError('SETUP', [problem, ...lines].join('\n'));
}

export const describeEpoch = (epoch: number): string =>
  `restored or repaired at ${timestamp(epochStartMs(epoch))}`;

/**
 * The last backup of each other cluster with the origin of `newest`. The epochs of one cluster follow each other. So,
 * provided that the clocks agree, a backup that was taken after a later epoch began shows that there are two clusters.
 * An original that has gone silent stays a rival, because its loss is when the choice matters.
 */
function rivalsOf(
  { clusterUid, epoch, takenAt }: StoredBackup,
  all: readonly StoredBackup[],
): StoredBackup[] {
  const related = all.filter((one) => one.clusterUid === clusterUid && one.epoch !== epoch);
  return [...new Map(related.toReversed().map((one) => [one.epoch, one])).values()].filter((last) => {
    // A backup without an epoch may be that of a member that is not upgraded yet.
    if (epoch === undefined || last.epoch === undefined) return false;
    return last.epoch < epoch ? last.takenAt > epochStartMs(epoch) : takenAt - last.takenAt < COPY_SILENCE_MS;
  });
}

export const isSameSchedule = (left: BackupLabels, right: BackupLabels): boolean =>
  left.schedule !== undefined && left.schedule === right.schedule && left.clusterUid === right.clusterUid;

/** Which backups with a schedule's cluster UID and node name are its own. */
export interface OwnUploads extends UntaggedUploads {
  readonly epochs: readonly number[];
  /** For `troupe doctor`: the backups that other machines had made in these epochs, at the last upload. */
  readonly others?: readonly { readonly writer: string; readonly id: string; readonly takenAt: number }[];
}

/** Adds the epoch of `added`, and drops those without backups. `lastName` is the file that was uploaded before. */
export function withUpload(
  own: OwnUploads,
  all: readonly StoredBackup[],
  added: BackupLabels,
  lastName: string | undefined,
): OwnUploads {
  const { epoch = 0 } = added;
  const series = all.filter((one) => isSameSchedule(one, added));
  const earlier = own.epochs.filter((known) => known !== epoch && series.some((one) => one.epoch === known));
  return { epochs: [...earlier, epoch], ...untaggedUploads(own, series, lastName, epochStartMs(epoch)) };
}

/** The backups that are stored under the identity of the schedule of `labels`. A clone's are among them. */
export function backupsOfSchedule(
  all: readonly StoredBackup[],
  labels: BackupLabels,
  own: OwnUploads,
): StoredBackup[] {
  return all.filter(
    (one) =>
      isSameSchedule(one, labels) &&
      (own.epochs.some((epoch) => epoch === one.epoch) || isOwnUntagged(one, own)),
  );
}

/** What the machine `writer` deletes after it has uploaded `added`. */
export function expiredBackups(
  all: readonly StoredBackup[],
  added: StoredBackup,
  rotation: { readonly writer: string; readonly retention: number },
  own: OwnUploads,
): StoredBackup[] {
  const others = backupsOfSchedule(all, added, own).filter(({ id }) => id !== added.id);
  return deletableBackups(added, others, rotation);
}
