// Reserves space in the object bucket for deletions, which are writes too. Padding in old entries of one key occupies
// the space, because removing an old entry needs no free space. The key's current value records whether the reserve is
// held or freed.

import { isStoreFull } from '../../../../messaging/buckets.ts';
import { type ActorId, keyOf } from '../../../../messaging/identity.ts';
import type { Bucket } from '../../../../messaging/ports.ts';
import type { EpochBucket } from '../epoch.ts';
import { plainRecord, readPlainRecord, writePlainRecord } from '../record/plain-records.ts';
import { decodeRecord, type RecordOf } from '../record/record.ts';

const ID: ActorId<'reserves'> = { plural: 'reserves', namespace: '', name: 'deletions' };
export const RESERVE_KEY = keyOf(ID);

const QUOTA_SHARE = 1 / 8;
const MAX_BYTES = 4 * 2 ** 20;
/**
 * The size of the reserve without a quota. It is enough to delete a few objects if a quota is set later that the bucket
 * has already reached.
 */
const MIN_BYTES = 32 * 2 ** 10;
const CHUNKS = 16;
/** The maximum size of an entry, excluding its padding. */
const ENTRY_BYTES = 512;

type ReserveStatus = {
  /** True while the reserved space is free for deletions. Other writes must not use it. */
  readonly released: boolean;
  readonly padding?: string;
};

declare module '../record/record.ts' {
  interface ObjectTypes {
    reserves: OwnObject<Record<string, unknown>, ReserveStatus>;
  }
}

export function isFreed(reserve: RecordOf<'reserves'> | undefined): boolean {
  return statusIn(reserve)?.released === true;
}

/** Frees the space. Does nothing in a bucket without a reserve. Errors: those of the store. */
export async function freeReserve(bucket: Bucket): Promise<void> {
  const kept = await readPlainRecord(bucket, ID);
  if (!kept) return;
  // The change is recorded as soon as there is room for it, so that other writes stop before most of the space is
  // free.
  for (const { revision } of isFreed(kept.record) ? [] : await bucket.history(RESERVE_KEY)) {
    await bucket.trim(RESERVE_KEY, revision);
    try {
      await write(bucket, { released: true }, kept.revision);
      break;
    } catch (error) {
      if (!isStoreFull(error)) throw error;
    }
  }
  await bucket.trim(RESERVE_KEY, kept.revision - 1);
}

/**
 * Reserves the space if `spareBytes` would still be free. Resolves to the revision of the complete reserve, or to
 * undefined if it does not fit. Errors: those of the store; `STALE_REVISION` if another host changes it meanwhile.
 */
export async function holdReserve(
  bucket: Bucket,
  spareBytes: number,
  maxPayloadBytes: number,
): Promise<number | undefined> {
  const entries = await bucket.history(RESERVE_KEY);
  const current = entries.at(-1);
  const status =
    current?.operation === 'put' ? statusIn(decodeRecord(current.value, RESERVE_KEY)) : undefined;
  const wasFreed = status?.released === true;
  let revision = current?.revision ?? 0;
  const { sizeBytes, freeBytes } = await bucket.usage();
  const share = freeBytes === undefined ? MIN_BYTES : (sizeBytes + freeBytes) * QUOTA_SHARE;
  const bytes = Math.floor(Math.min(MAX_BYTES, share, CHUNKS * Math.max(0, maxPayloadBytes - ENTRY_BYTES)));
  // A restored backup has no padding, and an interrupted attempt leaves only part of it.
  const heldBytes = entries.slice(0, -1).reduce((sum, { value }) => sum + value.length, 0);
  if (status && !wasFreed && !status.padding && heldBytes >= bytes / 2) return revision;
  if (freeBytes !== undefined && freeBytes + heldBytes < bytes + (CHUNKS + 1) * ENTRY_BYTES + spareBytes)
    return undefined;
  await bucket.trim(RESERVE_KEY, revision - 1);
  const padding = '.'.repeat(bytes / CHUNKS);
  for (let chunk = 0; chunk < CHUNKS; chunk += 1)
    revision = await write(bucket, { released: wasFreed, padding }, revision);
  return write(bucket, { released: false }, revision);
}

/**
 * Writes a reserve that is held again at the end of the log, if it still has an entry at `position`. A copy would not
 * move its padding. Errors: those of {@link holdReserve}.
 */
export async function renewReserve(bucket: Bucket, position: number, maxPayloadBytes: number): Promise<void> {
  const kept = await readPlainRecord(bucket, ID);
  if (!kept || isFreed(kept.record) || !(await bucket.getRevision(RESERVE_KEY, position))) return;
  // The padding is removed first, and in a nearly full store other writes would take its space.
  const { sizeBytes, freeBytes = Number.POSITIVE_INFINITY } = await bucket.usage();
  if (freeBytes < Math.min(MAX_BYTES, (sizeBytes + freeBytes) * QUOTA_SHARE)) return;
  await bucket.trim(RESERVE_KEY, kept.revision - 1);
  await holdReserve(bucket, 0, maxPayloadBytes);
  await bucket.trim(RESERVE_KEY, kept.revision);
}

function statusIn(reserve: RecordOf<'reserves'> | undefined): ReserveStatus | undefined {
  return reserve?.object.status;
}

function write(bucket: Bucket, status: ReserveStatus, revision: number): Promise<number> {
  const object = { apiVersion: 'troupe.dev/v1', kind: 'Reserve', metadata: { name: ID.name }, status };
  return writePlainRecord(bucket, ID, plainRecord(object), revision);
}

export interface ManagedBucket extends EpochBucket {
  /** Creates, enlarges or restores the reserve of a bucket that has a quota or may get one. Never rejects. */
  keepReserve(hasQuota: boolean): Promise<void>;
  /** @internal See {@link renewReserve}. Never rejects. */
  renewReserve(position: number): Promise<void>;
  /** @internal Infinite if this process cannot see the disk of the store. */
  freeDiskBytes(): number;
}
