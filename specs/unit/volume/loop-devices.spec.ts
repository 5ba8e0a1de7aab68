// An image without a loop device is repaired and resized, which would corrupt one that is mounted.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { loopDevices } from '../../../drivers/storage/real-images.ts';

test('an image does not count as unused because losetup was killed', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-loop-'));
  const { PATH } = process.env;
  writeFileSync(join(folder, 'losetup'), '#!/bin/sh\nkill -KILL $$\n', { mode: 0o755 });
  process.env.PATH = `${folder}:${PATH}`;
  try {
    await expect(loopDevices(join(folder, 'image'))).rejects.toThrow('cannot list the loop devices');
  } finally {
    process.env.PATH = PATH;
    rmSync(folder, { recursive: true });
  }
});
