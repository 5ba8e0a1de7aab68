// Measures the free disk space for a server's store. A clustered server that cannot write is worse than one that is
// down: nats-server 2.9 remains the leader of its streams without storing anything, and does not report it.
import { statfsSync } from 'node:fs';
import type { Clock } from '../../messaging/ports.ts';

/** Below this the disk counts as full. */
const MIN_FREE_BYTES = 1024 ** 2;
const SAMPLE_MS = 10;

/** Returns false if the directory's file system is almost full. */
export function hasFreeDiskSpace(directory: string): boolean {
  return diskSpace(directory).freeBytes >= MIN_FREE_BYTES;
}

/** Reports the free space below the directory, cheaply enough to be called before every write. */
export function diskGauge(directory: string, clock: Clock): () => number {
  let sample = { bytes: 0, atMs: Number.NEGATIVE_INFINITY };
  return () => {
    const atMs = clock.monotonic();
    if (atMs - sample.atMs < SAMPLE_MS) return sample.bytes;
    try {
      sample = { bytes: diskSpace(directory).freeBytes, atMs };
    } catch {
      // There is no store on this computer, or its disk cannot be measured.
      sample = { bytes: Number.POSITIVE_INFINITY, atMs };
    }
    return sample.bytes;
  };
}

export interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

export function diskSpace(directory: string): DiskSpace {
  const { bavail, blocks, bsize } = statfsSync(directory);
  return { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
}
