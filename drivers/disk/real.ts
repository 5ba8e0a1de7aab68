// The real DiskUsage adapter: reads the capacity and free space of a file system with statfs(2).
import { statfs } from 'node:fs/promises';
import type { DiskUsage } from '../../actors/node/ports/computer.ts';

export const realDisk: DiskUsage = {
  async space(mountpoint) {
    const { blocks, bavail, bsize } = await statfs(mountpoint);
    return { capacityBytes: blocks * bsize, availableBytes: bavail * bsize };
  },
};
