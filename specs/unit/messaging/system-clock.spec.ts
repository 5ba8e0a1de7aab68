// The system clock in background mode, in which its timers must not keep the process alive.
import { performance } from 'node:perf_hooks';
import type { Clock } from '../../../messaging/ports.ts';

// An import would return the steady clock, whose ticks wake the event loop.
const { systemClock } = jest.requireActual<{ systemClock(options: object): Clock }>(
  '../../../messaging/system/clock.ts',
);

test('a background timer with no delay fires without waiting for another event', async () => {
  const clock = systemClock({ background: true });
  // This timer is the only other event that could wake the event loop.
  const other = setTimeout(() => {}, 2_000);
  await new Promise((resolve) => setTimeout(resolve, 10));
  const before = performance.eventLoopUtilization();
  await new Promise<void>((resolve) => clock.after(0, resolve));
  clearTimeout(other);
  // Measures only the loop's idle time, which, unlike elapsed time, does not grow on a busy machine.
  expect(performance.eventLoopUtilization(before).idle).toBeLessThan(400);
});
