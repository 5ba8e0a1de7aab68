// The system clock of these specs does not count the time in which the process cannot run.
import { systemClock } from '../../../messaging/system/index.ts';

/** Blocks the process without using the CPU, as a busy computer does. */
const stall = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

test('a stall moves neither time nor timers', async () => {
  const clock = systemClock();
  const [now, monotonic] = [clock.now(), clock.monotonic()];
  const seen: string[] = [];
  const deadline = clock.after(700, () => seen.push('deadline'));
  for (const name of ['first', 'second']) clock.after(50, () => seen.push(name));
  stall(1_000);
  expect([clock.now() - now < 700, clock.monotonic() - monotonic < 700]).toEqual([true, true]);
  await clock.sleep(50);
  deadline.cancel();
  expect(seen).toEqual(['first', 'second']);
  expect(clock.monotonic() - monotonic).toBeGreaterThan(49);
});

test('time in which the process works counts', () => {
  const clock = systemClock();
  const [before, cpu] = [clock.monotonic(), process.cpuUsage()];
  while (process.cpuUsage(cpu).user < 60_000);
  expect(clock.monotonic() - before).toBeGreaterThan(25);
});

test('the real clock is still available', () => {
  const real = jest.requireActual('../../../messaging/system/clock.ts').systemClock();
  const before = real.monotonic();
  stall(100);
  expect(real.monotonic() - before).toBeGreaterThan(95);
});
