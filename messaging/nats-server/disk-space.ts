// Measures the free disk space for a server's store. A clustered server that cannot write is worse than one that is
// down: nats-server 2.9 remains the leader of its streams without storing anything, and does not report it.
import { statfsSync } from 'node:fs';
import type { Clock } from '../ports.ts';

/** Below this the disk counts as full. */
const MIN_FREE_BYTES = 1024 ** 2;
const SAMPLE_MS = 10;
/** The store's reserve on a disk that has room for all of it. */
export const STORE_RESERVE_BYTES = 512 * 2 ** 20;
const RESERVE_BYTES = { min: 64 * 2 ** 20, max: STORE_RESERVE_BYTES };

/** Returns false if the directory's file system is almost full. */
export function hasFreeDiskSpace(directory: string): boolean {
  return freeBytesIn(directory) >= MIN_FREE_BYTES;
}

/** Reports the free space below the directory, cheaply enough to be called before every write. */
export function diskGauge(directory: string, clock: Clock): () => number {
  let sample = { bytes: 0, atMs: Number.NEGATIVE_INFINITY };
  return () => {
    const atMs = clock.monotonic();
    if (atMs - sample.atMs < SAMPLE_MS) return sample.bytes;
    try {
      sample = { bytes: freeBytesIn(directory), atMs };
    } catch {
      // There is no store on this computer, or its disk cannot be measured.
      sample = { bytes: Number.POSITIVE_INFINITY, atMs };
    }
    return sample.bytes;
  };
}

/** A file system without a size, such as ramfs and some that use FUSE, reports no blocks at all. */
function freeBytesIn(directory: string): number {
  const { freeBytes, totalBytes } = diskSpace(directory);
  return totalBytes > 0 ? freeBytes : Number.POSITIVE_INFINITY;
}

export interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

export function diskSpace(directory: string): DiskSpace {
  const { bavail, blocks, bsize } = statfsSync(directory);
  return { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
}

/**
 * The free space that users' data must leave for the cluster's own store. `usedBytes` is the size of that data. It may
 * use half of the room that other files leave, so small streams keep working on a disk that has little.
 */
export function reserveBytes({ freeBytes, totalBytes }: DiskSpace, usedBytes: number): number {
  const half = Math.max(RESERVE_BYTES.min, (freeBytes + usedBytes) / 2);
  return Math.min(half, RESERVE_BYTES.max, totalBytes / 2);
}
