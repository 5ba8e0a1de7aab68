// The copies of volumes that a start from a file backup has moved aside.
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { removeVolumes } from '../../../drivers/volumes/real.ts';

test('removing the volumes of a stopped node keeps the copies, which may be the only ones', async () => {
  const root = fs.mkdtempSync(join(tmpdir(), 'troupe-copies-'));
  for (const folder of ['copies/data-1', 'pods/uid']) fs.mkdirSync(join(root, folder), { recursive: true });
  await removeVolumes(root);
  expect(fs.readdirSync(root, { recursive: true })).toEqual(['copies', 'copies/data-1']);
  fs.rmSync(join(root, 'copies/data-1'), { recursive: true });
  await removeVolumes(root);
  expect(fs.existsSync(root)).toBe(false);
});
