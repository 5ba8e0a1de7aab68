// Bucket settings and write errors, shared by the NATS and in-memory stores.
import { isStatus, TroupeError } from '../schemas/errors.ts';
import type { BucketOptions, Entry, WatchOptions } from './ports.ts';

/** The default number of values that a bucket keeps per key, and the maximum that the KV specification allows. */
export const MAX_HISTORY = 64;

/** The expected revision for a key that has no entry at all, not even a delete marker. */
export const NO_ENTRY = -1;

/** The keys in which a bucket lists its removed revisions. */
export const REMOVALS_PREFIX = 'removals._.';

export interface BucketSettings {
  readonly history: number;
  readonly storage: 'file' | 'memory';
  readonly maxAgeMs: number;
  readonly replicas: number;
}

/** Returns the settings with defaults applied. */
export function bucketSettings(options: BucketOptions): BucketSettings {
  return {
    history: options.history ?? MAX_HISTORY,
    storage: options.storage ?? 'file',
    maxAgeMs: options.maxAgeMs ?? 0,
    replicas: options.replicas ?? 1,
  };
}

/** Throws CONFLICT if a given option differs from the bucket's existing setting. */
export function checkSettings(name: string, actual: BucketSettings, options: BucketOptions): void {
  for (const option of ['history', 'storage', 'maxAgeMs', 'replicas'] as const) {
    const wanted = options[option];
    if (wanted === undefined || wanted === actual[option]) continue;
    const text = `bucket "${name}" has ${option} ${actual[option]}, not ${wanted}`;
    throw new TroupeError('CONFLICT', text);
  }
}

/** Throws BAD_REQUEST for invalid settings. */
export function checkOptions(name: string, options: BucketOptions): void {
  const { history } = bucketSettings(options);
  if (Number.isInteger(history) && history >= 1 && history <= MAX_HISTORY) return;
  throw new TroupeError('BAD_REQUEST', `bucket "${name}": history must be from 1 to ${MAX_HISTORY}`);
}

/** True if a key whose newest entry is `newest` can be trimmed up to `revision` without losing its current value. */
export function canTrim(newest: Entry | undefined, revision: number): boolean {
  if (!newest) return false;
  return newest.revision > revision || (newest.revision === revision && newest.operation === 'delete');
}

export function staleRevision(bucket: string, key: string, expected: number, revision?: number): TroupeError {
  const actual = revision === undefined ? 'another revision' : `revision ${revision}`;
  const details = { bucket, key, expected, ...(revision === undefined ? {} : { revision }) };
  return new TroupeError('STALE_REVISION', `${key}: expected revision ${expected}, has ${actual}`, {
    details,
  });
}

export function missingBucket(name: string): TroupeError {
  return new TroupeError('NOT_FOUND', `bucket "${name}" does not exist on the server`);
}

const STORE_FULL = 'StoreFull';

/** A write that was rejected for lack of space and not stored. `advice` names the limit and how to free space. */
export function storeFull(advice: string, cause?: unknown): TroupeError {
  const causes = [{ reason: STORE_FULL, message: advice, field: '' }];
  return new TroupeError('UNAVAILABLE', `the store is full: ${advice}`, { details: { causes }, cause });
}

/** nats-server cannot write again after its disk has been full, so only deletions are accepted with less free space. */
export const MIN_DISK_BYTES = 2 * 2 ** 20;

/**
 * The free disk space that a write needs. Large values are rejected first, because several may be in flight and a
 * cluster needs its small writes to start.
 */
export function diskBytesFor(valueBytes: number): number {
  return MIN_DISK_BYTES + 8 * valueBytes;
}

export function diskFull(freeBytes: number): TroupeError {
  const free = `${(freeBytes / 2 ** 20).toFixed(1)} MiB`;
  return storeFull(`the disk of the state directory has ${free} left. Free space on it, or delete objects`);
}

/** True for {@link storeFull} and its Status. An immediate retry cannot succeed. */
export function isStoreFull(error: unknown): boolean {
  const causes = error instanceof TroupeError || isStatus(error) ? error.details?.causes : undefined;
  return causes?.[0]?.reason === STORE_FULL;
}

export interface RemovedLimit {
  readonly maxRemoved: number;
  /** Names the server process that leads the stream. */
  readonly leader: string;
}

/** The error of `lostBytes` while the server cannot be asked. */
export function tooManyRemoved(removedLimit: RemovedLimit): TroupeError {
  const text = `the stream has more than ${removedLimit.maxRemoved} removed messages`;
  return new TroupeError('TOO_LARGE', text, { details: { removedLimit } });
}

export function removedLimitIn(error: unknown): RemovedLimit | undefined {
  return error instanceof TroupeError ? (error.details.removedLimit as RemovedLimit | undefined) : undefined;
}

/** KV clients expect a delete marker to have an empty body, so its value goes in a header, whose size NATS limits. */
export const MAX_MARKER_BYTES = 60 * 1024;

/** Errors: `TOO_LARGE`. */
export function checkMarker(key: string, value: Uint8Array): void {
  if (value.length <= MAX_MARKER_BYTES) return;
  throw new TroupeError('TOO_LARGE', `${key}: a delete marker may carry at most ${MAX_MARKER_BYTES} bytes`);
}

export function filtersOf({ filter = '>', filters = [filter] }: WatchOptions): readonly string[] {
  return filters;
}

/** Fewer entries of a key do not pay for a purge. */
export const MIN_PURGED = 3;
/** The time of one entry can be rounded differently in a read and in a watch. */
export const ROUNDING_MS = 1;
