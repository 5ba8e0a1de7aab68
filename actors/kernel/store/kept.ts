// Records that no actor stands behind, such as claims and tokens: stored beside those of actors, read and written by
// compare and set. Decides nothing.

import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import type { Bucket, ReadOptions } from '../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { ObjectOfPlural } from '../../../schemas/kind-types.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { type ActorRecord, decodeRecord, encodeRecord } from './record.ts';

export interface Kept<T = KubeObject> {
  readonly record: ActorRecord<T>;
  readonly revision: number;
}

/** Several that change one record at once each find it changed by another meanwhile. */
const ATTEMPTS = 20;

/** Nothing of it is ever wanted. */
export function keptRecord(object: KubeObject): ActorRecord {
  const actor = { value: 'kept', context: {}, deadlines: {}, settled: true, createdBy: '', applied: '' };
  return { object, actor };
}

export async function readKept<Plural extends string>(
  bucket: Pick<Bucket, 'get'>,
  id: ActorId<Plural>,
  options?: ReadOptions,
): Promise<Kept<ObjectOfPlural<Plural>> | undefined> {
  const key = keyOf(id);
  const entry = await bucket.get(key, options);
  if (entry?.operation !== 'put') return undefined;
  const record = decodeRecord(entry.value, key) as ActorRecord<ObjectOfPlural<Plural>>;
  return { record, revision: entry.revision };
}

/**
 * Resolves to its new revision. Errors: `STALE_REVISION` when it is not what was read any more; revision 0: when there
 * is one.
 */
export function writeKept(
  bucket: Bucket,
  id: ActorId,
  record: ActorRecord,
  revision: number,
): Promise<number> {
  return bucket.update(keyOf(id), encodeRecord(record), revision);
}

/** Writes what `change` makes of what is there; it is asked again when somebody else was quicker, and may throw. */
export async function changeKept(
  bucket: Bucket,
  id: ActorId,
  change: (before: ActorRecord | undefined) => ActorRecord,
): Promise<ActorRecord> {
  for (let attempt = 0; ; attempt += 1) {
    const kept = await readKept(bucket, id);
    const record = change(kept?.record);
    try {
      await writeKept(bucket, id, record, kept?.revision ?? 0);
      return record;
    } catch (error) {
      if (!hasCode(error, 'STALE_REVISION') || attempt >= ATTEMPTS) throw error;
    }
  }
}

/** Errors: `NOT_FOUND`, by the name that users know. */
export async function deleteKept(bucket: Bucket, id: ActorId, missing: string): Promise<void> {
  for (;;) {
    const kept = await readKept(bucket, id);
    if (!kept) throw new TroupeError('NOT_FOUND', missing);
    try {
      await bucket.delete(keyOf(id), kept.revision);
      return;
    } catch (error) {
      if (!hasCode(error, 'STALE_REVISION')) throw error;
    }
  }
}

/** All of one kind, each as it is now. */
export async function listKept(bucket: Bucket, plural: string): Promise<ActorRecord[]> {
  const records: ActorRecord[] = [];
  for await (const event of bucket.watch({ filter: `${plural}._.*` })) {
    if (event.type === 'current') break;
    const { key, value, operation } = event.entry;
    if (operation === 'put') records.push(decodeRecord(value, key));
  }
  return records;
}
