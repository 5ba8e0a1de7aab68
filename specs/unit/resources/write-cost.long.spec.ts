// One request must not stall a host: no default, rule, patch type or admission plugin may pair the items of lists.
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { KINDS } from '../../../schemas/built-in-kinds.ts';

test('the counted work of a write grows in proportion to its lists', async () => {
  const hook = resolve(import.meta.dirname, '../../support/typescript-hook.cjs');
  // V8 does not count the calls of a function that it has optimized.
  const flags = ['--no-opt', '--no-maglev'];
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, hook, './write-work.ts']);
  const { writes, superlinear } = JSON.parse(stdout);
  expect(writes).toBeGreaterThan(KINDS.length);
  expect(superlinear).toEqual({
    'a planted nested loop': expect.arrayContaining([expect.stringContaining('144 to 14400')]),
  });
});
