// 0.4.0 kept no removal list, so a crash of nats-server can have brought deleted objects back. In a private store the
// checkpoint proves it: their keys did not exist at a later revision.
import { readMark } from '../../actors/runtime/index.ts';
import type { Checkpoint } from '../../daemon/store/checkpoint.ts';
import { findLoss, listed } from '../../daemon/store/damage.ts';
import { existingBucket, type StoreAccess } from '../../daemon/store/object-stream.ts';
import { readUntilCurrent, type Snapshot, takeSnapshot } from '../../daemon/store/snapshot.ts';
import { REMOVALS_PREFIX } from '../../messaging/buckets.ts';
import type { Bucket } from '../../messaging/ports.ts';

/** Takes a snapshot without such objects. If nothing else is wrong, it also deletes them from the store. */
export async function snapshotWithoutRevived(
  access: StoreAccess,
  expected: Checkpoint,
): Promise<{ found: Snapshot | undefined; warnings: string[] }> {
  const snapshot = await takeSnapshot(access);
  const has = (prefix: string) => snapshot?.records.some(({ key }) => key.startsWith(prefix));
  if (!snapshot || !has('compactions.') || (has(REMOVALS_PREFIX) && !findLoss(expected, snapshot)))
    return { found: snapshot, warnings: [] };
  const bucket = (await existingBucket(access))!;
  const revived = await findRevived(access, bucket, expected);
  const found = { ...snapshot, records: snapshot.records.filter(({ key }) => !revived.has(key)) };
  // A write to a damaged store could hide its loss from the next check.
  if (revived.size === 0 || findLoss(expected, found)) return { found, warnings: [] };
  for (const [key, revision] of revived) {
    // Reading the history corrects the newest revision that nats-server 2.10 has for the key.
    await bucket.history(key);
    await bucket.delete(key, revision);
  }
  const [deleted] = listed('deleted again', [...revived.keys()]);
  return { found, warnings: [`nats-server brought back deleted objects after a crash: ${deleted}`] };
}

/** Reads the whole log, because a snapshot on nats-server 2.10 omits a revived key at first. */
async function findRevived(
  access: StoreAccess,
  bucket: Bucket,
  expected: Checkpoint,
): Promise<Map<string, number>> {
  const upTo = Math.min(expected.revision, (await readMark(bucket)).tombstoneRevision);
  const revived = new Map<string, number>();
  if (upTo === 0) return revived;
  const known = new Map(expected.keys);
  await readUntilCurrent(
    access,
    bucket,
    { fromRevision: (await bucket.usage()).firstRevision },
    ({ key, revision, operation }) => {
      if (operation === 'put' && revision <= upTo && !known.has(key)) revived.set(key, revision);
      else revived.delete(key);
    },
  );
  return revived;
}
