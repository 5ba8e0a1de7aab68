import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { isWorthCollecting } from '../../../daemon/heap.ts';

const MB = 2 ** 20;

test.each([
  ['idle after a burst', 20_000, 180, 100, true],
  ['still busy', 0, 180, 100, false],
  ['between two bursts', 15_000, 180, 100, false],
  ['idle with little garbage', 20_000, 110, 100, false],
  ['so large that the pause could cost its leases', 20_000, 900, 100, false],
])(
  'decides whether to force garbage collection on a host that is %s',
  (_name, idleMs, heap, collected, expected) => {
    expect(isWorthCollecting({ idleMs, heapBytes: heap * MB, collectedBytes: collected * MB })).toBe(
      expected,
    );
  },
);

test('collects the buffers of a stream with the young generation [long]', () => {
  const hook = join(__dirname, '../../support/typescript-hook.cjs');
  const output = execFileSync(process.execPath, [hook, './stream-download.ts'], { encoding: 'utf8' });
  const { bytes, young, full } = JSON.parse(output);
  expect(bytes).toBe(256 * MB);
  expect(young).toBeGreaterThan(100);
  // One can be due from the start of the process.
  expect(full).toBeLessThanOrEqual(1);
}, 60_000);
