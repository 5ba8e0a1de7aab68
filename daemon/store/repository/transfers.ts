// The checks before a backup is uploaded, and its download to a temporary file.
import { randomUUID } from 'node:crypto';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { epochIn, type RecordOf } from '../../../actors/runtime/index.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { isSameRepository } from '../../../schemas/volume/restic.ts';
import type { SnapshotClass } from '../../../schemas/volume/snapshot-class.ts';
import type { Backup } from '../backup-file.ts';
import { clusterKey } from '../object-stream.ts';
import { recordOf } from '../publications.ts';
import { type BackupLabels, chooseBackup, type StoredBackup } from './catalogue.ts';
import type { RepositoryConfig } from './config.ts';
import type { BackupRepository } from './repository.ts';

export function clusterLabels({
  cluster,
  records,
}: Backup): Pick<BackupLabels, 'cluster' | 'clusterUid' | 'epoch'> {
  const stored = records.find(({ key }) => key === clusterKey(cluster))!;
  const record = recordOf(stored) as RecordOf<'clusters'> | undefined;
  return { cluster, clusterUid: record?.object.metadata.uid ?? cluster, epoch: epochIn(record).revision };
}

/** Every node can read the repositories of volumes. Errors: `SETUP` if that would let it read this one. */
export function checkIsPrivate({ repository, secrets }: RepositoryConfig, { records }: Backup): void {
  const objectsOf = (plural: string) =>
    records.flatMap((stored) => (stored.key.startsWith(`${plural}.`) && recordOf(stored)?.object) || []);
  const stored = objectsOf('secrets') as (KubeObject & { data?: Record<string, string> })[];
  for (const { metadata, parameters = {} } of objectsOf('volumesnapshotclasses') as SnapshotClass[]) {
    const secret = stored.find(
      (one) => `${one.metadata.namespace}/${one.metadata.name}` === parameters.secret,
    );
    const password = Buffer.from(secret?.data?.RESTIC_PASSWORD ?? '', 'base64').toString();
    const isSame = isSameRepository(parameters.repository, repository);
    if (!isSame && password.trim() !== secrets.RESTIC_PASSWORD) continue;
    throw new TroupeError(
      'SETUP',
      `the backup was not uploaded, because every node could read it: VolumeSnapshotClass "${metadata.name}" ` +
        `has the same ${isSame ? 'repository' : 'password'}. Give backups their own repository and password`,
    );
  }
}

export interface Download extends AsyncDisposable {
  readonly stored: StoredBackup;
  /** Valid in this process, until the download is disposed of. */
  readonly path: string;
}

export interface DownloadOptions {
  /** `latest`, or the start of an ID. */
  readonly selector: string;
  readonly liveRevision?: number;
  readonly cluster: string | undefined;
  readonly temporaryDirectory: string;
}

/** The file has no name, so a killed command leaves no Secrets on the disk. Errors: `SETUP`. */
export async function downloadBackup(
  repository: BackupRepository,
  { selector, cluster, liveRevision, temporaryDirectory }: DownloadOptions,
): Promise<Download> {
  const { backups, unreadable } = await repository.list();
  const hidden = unreadable.find((id) => selector === 'latest' || selector.startsWith(id));
  if (hidden) {
    const doubt = selector === 'latest' ? ', and may be the latest' : '';
    const fix = 'repair the repository, or pass another ID from "restic snapshots"';
    throw new TroupeError('SETUP', `snapshot ${hidden} is unreadable${doubt}: ${fix}`);
  }
  const stored = chooseBackup(backups, selector, cluster, liveRevision);
  const name = join(temporaryDirectory, `troupe-${randomUUID()}`);
  let file: FileHandle | undefined;
  try {
    file = await open(name, 'wx', 0o600);
    await unlink(name);
    await repository.download(stored, file.fd);
    return { stored, path: `/proc/self/fd/${file.fd}`, [Symbol.asyncDispose]: () => file!.close() };
  } catch (cause) {
    await file?.close();
    if (cause instanceof TroupeError) throw cause;
    const problem = `cannot download to ${temporaryDirectory}: ${(cause as Error).message}`;
    throw new TroupeError('SETUP', `${problem}. Set TMPDIR to another directory`, { cause });
  }
}
