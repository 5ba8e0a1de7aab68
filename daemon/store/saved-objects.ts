// Reads the objects of one kind from the records of a backup. Pure.
import type { KubeObject } from '../../schemas/object.ts';
import { recordOf } from './publications.ts';
import type { Snapshot } from './snapshot.ts';

/** Skips the records that are damaged. */
export function savedObjects<T extends KubeObject>(
  { records }: Pick<Snapshot, 'records'>,
  plural: string,
): T[] {
  return records.flatMap((stored) => {
    const record = stored.key.startsWith(`${plural}.`) ? recordOf(stored) : undefined;
    return record ? [record.object as T] : [];
  });
}
