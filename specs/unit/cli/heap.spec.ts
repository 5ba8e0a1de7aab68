import { isWorthCollecting } from '../../../daemon/heap.ts';

const MB = 2 ** 20;

test.each([
  ['idle after a burst', 0.02, 180, 100, true],
  ['still busy', 0.5, 180, 100, false],
  ['idle with little garbage', 0.02, 110, 100, false],
  ['so large that the pause could cost its leases', 0.02, 900, 100, false],
])(
  'decides whether to force garbage collection on a host that is %s',
  (_name, utilization, heap, collected, expected) => {
    expect(isWorthCollecting({ utilization, heapBytes: heap * MB, collectedBytes: collected * MB })).toBe(
      expected,
    );
  },
);
