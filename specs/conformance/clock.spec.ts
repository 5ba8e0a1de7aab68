// Conformance spec for the system clock and the manual clock.
import { ManualClock } from '../../messaging/memory/index.ts';
import type { Clock } from '../../messaging/ports.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { selectSides } from '../support/sides.ts';

const manual = new ManualClock();
const CLOCKS: [string, Clock, <T>(promise: Promise<T>) => Promise<T>][] = [
  ['manual', manual, (promise) => manual.until(promise)],
  ['system', systemClock(), (promise) => promise],
];

describe.each(selectSides(CLOCKS))('the %s clock', (_name, clock, run) => {
  test('runs timers in time order, and simultaneous timers in creation order', async () => {
    const seen: string[] = [];
    await run(
      new Promise<void>((resolve) => {
        // The delays are far apart, so that a stalled process does not reorder them.
        clock.after(0, () => seen.push('0'));
        clock.after(50, () => seen.push('50 first'));
        clock.after(50, () => seen.push('50 second'));
        clock.after(200, resolve);
        clock.after(100, () => seen.push('100'));
        seen.push('now');
      }),
    );
    expect(seen).toEqual(['now', '0', '50 first', '50 second', '100']);
  });

  test('does not run a cancelled timer', async () => {
    const seen: string[] = [];
    const first = clock.after(5, () => seen.push('first'));
    const second = clock.after(0, () => seen.push('second'));
    first.cancel();
    second.cancel();
    second.cancel();
    await run(clock.sleep(20));
    expect(seen).toEqual([]);
  });

  test('sleeps, and wakes when the signal is aborted', async () => {
    const before = clock.monotonic();
    await run(clock.sleep(25));
    expect(clock.monotonic() - before).toBeGreaterThanOrEqual(24);
    const end = new AbortController();
    clock.after(1, () => end.abort());
    const since = clock.monotonic();
    await run(clock.sleep(60_000, end.signal));
    await run(clock.sleep(60_000, end.signal));
    expect(clock.monotonic() - since).toBeLessThan(30_000);
  });

  test('never moves monotonic time backwards', async () => {
    const readings: number[] = [];
    for (let index = 0; index < 5; index += 1) {
      readings.push(clock.monotonic());
      await run(clock.sleep(2));
    }
    expect(readings).toEqual([...readings].sort((x, y) => x - y));
    expect(clock.now()).toBeGreaterThan(Date.UTC(2025, 0, 1));
  });
});
