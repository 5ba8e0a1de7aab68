// The DiskUsage port in memory: a disk of a given size, of which others say how much they use.
import type { DiskUsage } from '../../ports/machine.ts';

export interface MemoryDiskOptions {
  /** Where it is mounted. Default: `/`. */
  readonly mountpoint?: string;
  readonly capacityBytes: number;
  /** Asked each time. */
  readonly usedBytes: () => Promise<number> | number;
}

/** A disk that holds every path at and below its mountpoint, and no other. */
export function memoryDisk({ mountpoint = '/', capacityBytes, usedBytes }: MemoryDiskOptions): DiskUsage {
  return {
    async space(path) {
      if (!`${path}/`.startsWith(mountpoint === '/' ? '/' : `${mountpoint}/`)) {
        throw new Error(`ENOENT: no such file or directory, statfs '${path}'`);
      }
      return { capacityBytes, availableBytes: Math.max(0, capacityBytes - (await usedBytes())) };
    },
  };
}
