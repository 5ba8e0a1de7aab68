// The DiskUsage port on this machine: asks the kernel how full a file system is. Reads only.
import { statfs } from 'node:fs/promises';
import type { DiskUsage } from '../../ports/machine.ts';

export const realDisk: DiskUsage = {
  async space(mountpoint) {
    const { blocks, bavail, bsize } = await statfs(mountpoint);
    return { capacityBytes: blocks * bsize, availableBytes: bavail * bsize };
  },
};
