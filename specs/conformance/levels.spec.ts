// Conformance spec for the real and in-memory ComputerLevels adapters.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ComputerLevels, Level } from '../../actors/node/ports/computer.ts';
import { MemoryLevels } from '../../drivers/pressure/memory.ts';
import { realLevels } from '../../drivers/pressure/real.ts';
import { describeReal, selectSides } from '../support/sides.ts';

interface Side {
  readonly levels: ComputerLevels;
  /** Uses up an inode and some bytes of the node's file system. */
  write(): Promise<void>;
  close(): Promise<void>;
}

const sides: Record<string, () => Promise<Side>> = {
  memory: async () => {
    const level = (available: number): Level => ({ capacity: 2 ** 30, available });
    const levels = new MemoryLevels({
      'memory.available': level(2 ** 29),
      'pid.available': { capacity: 4_096, available: 4_000 },
      'nodefs.available': level(2 ** 28),
      'nodefs.inodesFree': { capacity: 1_000, available: 900 },
    });
    const write = async () => {
      levels.levels = {
        ...levels.levels,
        'nodefs.available': level(2 ** 28 - 2 ** 22),
        'nodefs.inodesFree': { capacity: 1_000, available: 899 },
      };
    };
    return { levels, write, close: async () => {} };
  },
  'this machine': async () => {
    const folder = await mkdtemp(join(tmpdir(), 'troupe-levels-'));
    const levels = realLevels({ nodePath: folder, imagePath: async () => undefined });
    return {
      levels,
      write: () => writeFile(join(folder, 'a'), Buffer.alloc(2 ** 22, 1)),
      close: () => rm(folder, { recursive: true }),
    };
  },
};

describe.each(selectSides(Object.keys(sides)))('machine resource levels: %s', (name) => {
  let side: Side;
  beforeEach(async () => {
    side = await sides[name]!();
  });
  afterEach(() => side.close());

  test('reports available memory, PIDs and disk space between 0 and the capacity', async () => {
    const levels = await side.levels.read();
    const names = Object.keys(levels);
    expect(names).toEqual(expect.arrayContaining(['memory.available', 'pid.available', 'nodefs.available']));
    for (const { capacity, available } of Object.values(levels)) {
      expect(capacity).toBeGreaterThan(0);
      expect(available).toBeGreaterThanOrEqual(0);
      expect(available).toBeLessThanOrEqual(capacity);
    }
  });

  test('keeps the capacity constant when space is used', async () => {
    const before = (await side.levels.read())['nodefs.available']!;
    await side.write();
    const after = (await side.levels.read())['nodefs.available']!;
    expect(after.capacity).toBe(before.capacity);
  });
});

describeReal('the real side', () => {
  test('omits the signals of file systems that cannot be read', async () => {
    const levels = realLevels({
      nodePath: '/nowhere/at/all',
      imagePath: () => Promise.reject(new Error('the runtime is away')),
    });
    expect(Object.keys(await levels.read()).sort()).toEqual(['memory.available', 'pid.available']);
  });
});
