// The machine's own time where it must not keep the process alive.
import { performance } from 'node:perf_hooks';
import { systemClock } from '../../../messaging/system/index.ts';

test('in the background what is due at once does not wait until something else happens', async () => {
  const clock = systemClock({ background: true });
  // This timer is the only other event that could wake the event loop.
  const other = setTimeout(() => {}, 2_000);
  await new Promise((resolve) => setTimeout(resolve, 10));
  const before = performance.eventLoopUtilization();
  await new Promise<void>((resolve) => clock.after(0, resolve));
  clearTimeout(other);
  // Counts only the time that the loop slept, which a busy machine does not stretch as it does elapsed time.
  expect(performance.eventLoopUtilization(before).idle).toBeLessThan(400);
});
