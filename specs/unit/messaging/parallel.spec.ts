// The limit, the order and the failures of work in parallel, on a manual clock.
import { ManualClock } from '../../../messaging/memory/manual-clock.ts';
import { inParallel } from '../../../messaging/parallel.ts';

/** Each item is the duration of its call, which fails if it is negative. */
async function run(items: number[]) {
  const clock = new ManualClock();
  const starts: number[] = [];
  const all = inParallel(items, 2, async (ms, index) => {
    starts[index] = clock.monotonic();
    await clock.sleep(Math.abs(ms));
    if (ms < 0) throw new Error(`item ${index}`);
  });
  const error = await clock.until(all.catch(({ message }) => message));
  return { starts, error, endMs: clock.monotonic() };
}

test('an item starts as soon as a worker is free', async () => {
  expect(await run([30, 10, 10, 50])).toEqual({ starts: [0, 0, 10, 20], endMs: 70 });
  expect(await run([])).toEqual({ starts: [], endMs: 0 });
});

test('a failure is reported after the other items have ended', async () => {
  expect(await run([-5, 10, 10])).toEqual({ starts: [0, 0, 10], error: 'item 0', endMs: 20 });
});

test('no item starts once every worker has failed, and the earliest error is reported', async () => {
  expect(await run([-9, -5, 10])).toEqual({ starts: [0, 0], error: 'item 1', endMs: 9 });
});
