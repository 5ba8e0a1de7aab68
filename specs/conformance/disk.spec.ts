// Conformance spec for the DiskUsage adapters. The real one mounts a tmpfs, so it needs root.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { DiskUsage } from '../../actors/node/ports/computer.ts';
import { memoryDisk } from '../../drivers/disk/memory.ts';
import { realDisk } from '../../drivers/disk/real.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { selectSides } from '../support/sides.ts';

const MIB = 1024 ** 2;
const CAPACITY = 8 * MIB;

interface Side {
  readonly disk: DiskUsage;
  readonly mountpoint: string;
  /** Writes a file of this size, or as much of it as fits. */
  fill(name: string, bytes: number): Promise<void>;
  close(): Promise<void>;
}

const sides: Record<string, () => Promise<Side>> = {
  memory: async () => {
    const files = new Map<string, number>();
    const usedBytes = () => [...files.values()].reduce((sum, bytes) => sum + bytes, 0);
    return {
      disk: memoryDisk({ mountpoint: '/disk', capacityBytes: CAPACITY, usedBytes }),
      mountpoint: '/disk',
      fill: async (name, bytes) => {
        files.set(name, bytes);
      },
      close: async () => {},
    };
  },
  'this machine': async () => {
    const mountpoint = await mkdtemp(join(tmpdir(), 'troupe-disk-'));
    const mounted = await runProgram('mount', ['-t', 'tmpfs', '-o', `size=${CAPACITY}`, 'tmpfs', mountpoint]);
    if (mounted.exitCode !== 0) throw new Error(mounted.stderr);
    return {
      disk: realDisk,
      mountpoint,
      fill: async (name, bytes) => {
        await writeFile(join(mountpoint, name), Buffer.alloc(bytes)).catch((error) => {
          if (error.code !== 'ENOSPC') throw error;
        });
      },
      close: async () => {
        const unmounted = await runProgram('umount', [mountpoint]);
        expect(unmounted).toMatchObject({ exitCode: 0 });
        await rm(mountpoint, { recursive: true });
      },
    };
  },
};

describe.each(selectSides(Object.keys(sides)))('the disk usage port: %s', (name) => {
  let side: Side;

  beforeEach(async () => {
    side = await sides[name]!();
  });

  afterEach(() => side.close());

  test('reports the full capacity of an empty disk as available', async () => {
    expect(await side.disk.space(side.mountpoint)).toEqual({
      capacityBytes: CAPACITY,
      availableBytes: CAPACITY,
    });
  });

  test('subtracts written bytes from the available space, for any path on the disk', async () => {
    await side.fill('a', 3 * MIB);
    const space = { capacityBytes: CAPACITY, availableBytes: 5 * MIB };
    expect(await side.disk.space(side.mountpoint)).toEqual(space);
    expect(await side.disk.space(`${side.mountpoint}/a`)).toEqual(space);
    await side.fill('a', MIB);
    await side.fill('b', MIB);
    expect((await side.disk.space(side.mountpoint)).availableBytes).toBe(6 * MIB);
  });

  test('reports 0 bytes available on a full disk', async () => {
    await side.fill('a', 9 * MIB);
    expect((await side.disk.space(side.mountpoint)).availableBytes).toBe(0);
  });

  test('fails with ENOENT for a missing path', async () => {
    await expect(side.disk.space(`${side.mountpoint}-nowhere`)).rejects.toThrow('ENOENT');
    await expect(side.disk.space('')).rejects.toThrow('ENOENT');
  });
});
