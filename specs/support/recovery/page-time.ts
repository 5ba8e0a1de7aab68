// The browser's code has no Clock, so in virtual time the globals that it uses are replaced.
import type { Clock, Random, Timer } from '../../../messaging/ports.ts';

/** Pages run on other computers, whose wall clocks do not step. */
export function usePageTime(clock: Clock, random: Random): Disposable {
  const real = { setTimeout, clearTimeout, now: Date.now, timeout: AbortSignal.timeout, random: Math.random };
  const startedAt = clock.now() - clock.monotonic();
  const install = (globals: Record<keyof typeof real, any>) => {
    globalThis.setTimeout = globals.setTimeout;
    globalThis.clearTimeout = globals.clearTimeout;
    Date.now = globals.now;
    AbortSignal.timeout = globals.timeout;
    Math.random = globals.random;
  };
  install({
    // The handler times its readers with a timer of Node.js.
    setTimeout: (run: () => void, ms = 0) => Object.assign(clock.after(ms, run), { unref() {} }),
    clearTimeout: (timer?: Timer) => (timer?.cancel ? timer.cancel() : real.clearTimeout(timer as any)),
    now: () => Math.floor(startedAt + clock.monotonic()),
    timeout(ms: number) {
      const controller = new AbortController();
      clock.after(ms, () => controller.abort(new DOMException('The operation timed out', 'TimeoutError')));
      return controller.signal;
    },
    random: () => random.next(),
  });
  return { [Symbol.dispose]: () => install(real) };
}
