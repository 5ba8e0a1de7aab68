// How much space the cleaner's originals may take while they wait for their removal. Pure.
import { diskBytesFor } from '../../../../messaging/buckets.ts';
import type { BucketUsage } from '../../../../messaging/ports.ts';

const MAX_BYTES = 128 * 2 ** 20;
const FREE_SHARE = 1 / 8;
/** An ordinary account sees neither a server's disk nor its `max_file_store`, and a quota can exceed both. */
const UNKNOWN = { minBytes: 2 ** 20, storeShare: 1 / 32 };
/** Twice the free space at which `troupe up` pauses users' streams. */
const AMPLE_DISK_BYTES = 2 ** 30;

export interface Space {
  readonly usage: Pick<BucketUsage, 'sizeBytes' | 'freeBytes' | 'replicas'>;
  /** Infinite if this process cannot see the disk. */
  readonly freeDiskBytes: number;
  /** What the originals took when the store recently refused a copy. Otherwise infinite. */
  readonly refusedAtBytes: number;
  readonly maxPayloadBytes: number;
}

export interface Room {
  /** For all originals together. */
  readonly bytes: number;
  /** For an original that waits alone. It exceeds `bytes` only as far as no known limit is near. */
  readonly singleBytes: number;
}

export function roomForOriginals({ usage, freeDiskBytes, refusedAtBytes, maxPayloadBytes }: Space): Room {
  const { sizeBytes, freeBytes = Number.POSITIVE_INFINITY, replicas = 1 } = usage;
  const spareDiskBytes = Math.max(0, freeDiskBytes - diskBytesFor(maxPayloadBytes));
  const singleBytes = Math.min(freeBytes, spareDiskBytes, refusedAtBytes) * FREE_SHARE;
  const seesEveryDisk = replicas === 1 && Number.isFinite(freeDiskBytes);
  const ampleBytes = seesEveryDisk ? (freeDiskBytes - AMPLE_DISK_BYTES) * FREE_SHARE : 0;
  const wantedBytes = Math.max(UNKNOWN.minBytes, sizeBytes * UNKNOWN.storeShare, ampleBytes);
  return { bytes: Math.min(MAX_BYTES, singleBytes, wantedBytes), singleBytes };
}
