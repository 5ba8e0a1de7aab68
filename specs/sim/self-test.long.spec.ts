// A few seeds of the self-test. `npm run test:seeds -- 1 5000` runs many, through support/self-test-main.ts.
import { ReorderBuffer } from '../../client/reorder-buffer.ts';
import { replaceMethod } from './support/planting.ts';
import { selfTest } from './support/self-test.ts';

test.each([1, 2, 3, 4])('seed %i converges, and its watches are correct', async (seed) => {
  expect((await selfTest(seed)).failure).toBeUndefined();
});

test('planted bug: a watch that loses events is found', async () => {
  const bug = replaceMethod(
    ReorderBuffer,
    'add',
    () => (message: { data: Uint8Array }) => (Buffer.from(message.data).includes('"ADDED"') ? [] : [message]),
  );
  try {
    expect((await selfTest(1)).failure).toContain('violated a watch of');
  } finally {
    bug.remove();
  }
});
