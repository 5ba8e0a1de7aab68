// In-memory DiskUsage adapter: a disk of fixed capacity whose usage comes from a callback.
import type { DiskUsage } from '../../actors/node/ports/computer.ts';

export interface MemoryDiskOptions {
  /** Default: `/`. */
  readonly mountpoint?: string;
  readonly capacityBytes: number;
  /** Called for every measurement. */
  readonly usedBytes: () => Promise<number> | number;
}

/** Creates a disk that contains the paths at or below its mountpoint. Other paths fail with ENOENT. */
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
