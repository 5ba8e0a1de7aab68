// A cluster that is restored into an empty store may be a trial beside its original. Both have the same claim UIDs and
// snapshots, so the restored one must not write to their repositories until the user says so. Pure.
import { encodeRecord } from '../../actors/runtime/index.ts';
import { LOCAL_PATH } from '../../schemas/volume/local-path.ts';
import { READ_ONLY } from '../../schemas/volume/restic.ts';
import type { SnapshotClass } from '../../schemas/volume/snapshot-class.ts';
import type { Backup } from './backup-file.ts';
import { recordOf } from './publications.ts';
import { savedObjects } from './saved-objects.ts';

/** True if a restore has made the repositories read-only, and the user has allowed none since. */
export function hasReadOnlyRepositories(backup: Backup): boolean {
  const classes = savedObjects<SnapshotClass>(backup, 'volumesnapshotclasses').filter(
    ({ driver }) => driver === LOCAL_PATH,
  );
  return (
    classes.length > 0 && classes.every(({ metadata }) => metadata.annotations?.[READ_ONLY] === 'restored')
  );
}

/** Returns the same backup if it has no VolumeSnapshotClass of the built-in provisioner. */
export function withReadOnlyRepositories(backup: Backup): Backup {
  const records = backup.records.map((stored) => {
    const record = stored.key.startsWith('volumesnapshotclasses.') ? recordOf(stored) : undefined;
    if (!record || (record.object as SnapshotClass).driver !== LOCAL_PATH) return stored;
    const { metadata } = record.object;
    const annotations = { ...metadata.annotations, [READ_ONLY]: 'restored' };
    const object = { ...record.object, metadata: { ...metadata, annotations } };
    return { ...stored, value: encodeRecord({ ...record, object }) };
  });
  return records.every((one, at) => one === backup.records[at]) ? backup : { ...backup, records };
}
