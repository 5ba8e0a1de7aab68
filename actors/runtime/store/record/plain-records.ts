// Plain records, which have no actor, such as address allocations and tokens. They share the bucket with actor records,
// and are written with compare-and-set.

import { type ActorId, keyOf } from '../../../../messaging/identity.ts';
import type { Bucket, ReadOptions } from '../../../../messaging/ports.ts';
import { updateWithRetry } from '../../../../messaging/retry.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import {
  type ActorRecord,
  type AnyObject,
  decodeRecord,
  encodeRecord,
  type LoadedRecord,
  type ObjectIn,
  type RecordOf,
} from './record.ts';

/** The maximum number of retries when concurrent writers conflict on one record. */
const MAX_RETRIES = 20;

/** Wraps an object in a record that is always settled. */
export function plainRecord<T extends AnyObject>(object: T): ActorRecord<T> {
  const actor = { value: 'kept', context: {}, deadlines: {}, settled: true, createdBy: '', applied: '' };
  return { object, actor };
}

export async function readPlainRecord<Plural extends string>(
  bucket: Pick<Bucket, 'get'>,
  id: ActorId<Plural>,
  options?: ReadOptions,
): Promise<LoadedRecord<ObjectIn<Plural>> | undefined> {
  const key = keyOf(id);
  const entry = await bucket.get(key, options);
  if (entry?.operation !== 'put') return undefined;
  return { record: decodeRecord(entry.value, key), revision: entry.revision };
}

/**
 * Resolves to the new revision. Errors: `STALE_REVISION` if the record has changed since `revision`, or if `revision`
 * is 0 and the record exists.
 */
export function writePlainRecord(
  bucket: Bucket,
  id: ActorId,
  record: ActorRecord<unknown>,
  revision: number,
): Promise<number> {
  return bucket.update(keyOf(id), encodeRecord(record), revision);
}

/** Reads the record, applies `change` and writes the result. `change` runs again after a conflict, and may throw. */
export function updatePlainRecord<Plural extends string>(
  bucket: Bucket,
  id: ActorId<Plural>,
  change: (before: RecordOf<Plural> | undefined) => RecordOf<Plural>,
): Promise<RecordOf<Plural>> {
  return updateWithRetry({ maxAttempts: MAX_RETRIES + 1, conflicts: ['STALE_REVISION'] }, async () => {
    const stored = await readPlainRecord(bucket, id);
    const record = change(stored?.record);
    await writePlainRecord(bucket, id, record, stored?.revision ?? 0);
    return record;
  });
}

/** Errors: `NOT_FOUND`, with `missing` as its message. */
export function deletePlainRecord(bucket: Bucket, id: ActorId, missing: string): Promise<void> {
  return updateWithRetry(
    { maxAttempts: Number.POSITIVE_INFINITY, conflicts: ['STALE_REVISION'] },
    async () => {
      const stored = await readPlainRecord(bucket, id);
      if (!stored) throw new TroupeError('NOT_FOUND', missing);
      await bucket.delete(keyOf(id), stored.revision);
    },
  );
}

/** Lists the current records of one kind. */
export async function listPlainRecords<Plural extends string>(
  bucket: Bucket,
  plural: Plural,
): Promise<RecordOf<Plural>[]> {
  const records = new Map<string, RecordOf<Plural>>();
  for await (const event of bucket.watch({ filter: `${plural}._.*` })) {
    if (event.type === 'current') break;
    const { key, value, operation } = event.entry;
    records.delete(key);
    if (operation === 'put') records.set(key, decodeRecord<Plural>(value, key));
  }
  return [...records.values()];
}
