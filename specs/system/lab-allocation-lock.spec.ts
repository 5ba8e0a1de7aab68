// The lock that serializes the allocation of this machine's addresses, also across processes. A holder that fails
// releases it.
import { withAllocationLock } from '../../lab/machines/allocation-lock.ts';

test('runs callers one at a time, and continues after one fails', async () => {
  const log: string[] = [];
  const work = (name: string) =>
    withAllocationLock(async () => {
      log.push(`${name} begins`);
      await new Promise((resolve) => setImmediate(resolve));
      log.push(`${name} ends`);
      if (name === 'a') throw new Error('no address');
    });
  const outcomes = await Promise.allSettled(['a', 'b', 'c'].map(work));
  expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'fulfilled', 'fulfilled']);
  expect(log).toHaveLength(6);
  for (let index = 0; index < log.length; index += 2)
    expect(log[index + 1]).toBe(log[index]!.replace('begins', 'ends'));
});
