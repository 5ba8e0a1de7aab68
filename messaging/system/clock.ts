// The Clock port over the system clock and Node's timers.
import type { Clock, Timer } from '../ports.ts';

/** Node's timers have a maximum delay, so a longer wait is split into several timers. */
const MAX_TIMER_MS = 2_000_000_000;

export interface SystemClockOptions {
  /** If true, pending timers do not keep the process alive, which suits an embedded cluster. Default: false. */
  readonly background?: boolean;
}

export function systemClock(options: SystemClockOptions = {}): Clock {
  const background = options.background ?? false;
  const after = (ms: number, run: () => void): Timer => arm(ms, run, background);
  return {
    now: () => Date.now(),
    monotonic: () => performance.now(),
    after,
    sleep(ms, signal) {
      if (signal?.aborted) return Promise.resolve();
      return new Promise((resolve) => {
        const done = () => {
          timer.cancel();
          signal?.removeEventListener('abort', done);
          resolve();
        };
        const timer = after(ms, done);
        signal?.addEventListener('abort', done);
      });
    },
  };
}

function arm(ms: number, run: () => void, background: boolean): Timer {
  if (!(ms > 0)) return nextTurn(run);
  let timeout: NodeJS.Timeout;
  const wait = (leftMs: number) => {
    const nowMs = Math.min(leftMs, MAX_TIMER_MS);
    timeout = setTimeout(() => (leftMs > nowMs ? wait(leftMs - nowMs) : run()), nowMs);
    if (background) timeout.unref();
  };
  wait(ms);
  return { cancel: () => clearTimeout(timeout) };
}

/**
 * Runs on the next turn of the event loop, because a timer of 0 takes a millisecond. It keeps the process alive for
 * that turn even for a background clock: an unreferenced immediate would wait for another event.
 */
function nextTurn(run: () => void): Timer {
  const immediate = setImmediate(run);
  return { cancel: () => clearImmediate(immediate) };
}
