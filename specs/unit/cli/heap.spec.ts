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
