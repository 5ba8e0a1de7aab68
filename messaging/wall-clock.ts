// Waits for the renewal of something that expires by the wall clock. Timers follow the monotonic clock, which stands
// still while a computer is suspended.
import { backgroundOf } from './background-clock.ts';
import type { Clock, Timer } from './ports.ts';

const CHECK_MS = 15_000;

/** Returns a function that tells whether `ms` have passed on the monotonic clock or on the wall clock. */
export function dueOnEitherClock(clock: Clock, ms: number): () => boolean {
  const monotonicAt = clock.monotonic() + ms;
  const wallAt = clock.now() + ms;
  return () => clock.monotonic() >= monotonicAt || clock.now() >= wallAt;
}

/** Like `clock.after`, but also fires within 15 s once `ms` have passed on the wall clock. */
export function afterEitherClock(clock: Clock, ms: number, run: () => void): Timer {
  const isDue = dueOnEitherClock(clock, ms);
  let check: Timer | undefined;
  const cancel = () => {
    timer.cancel();
    check?.cancel();
  };
  const fire = () => {
    cancel();
    run();
  };
  const watch = () => {
    check = backgroundOf(clock).after(CHECK_MS, () => (isDue() ? fire() : watch()));
  };
  const timer = clock.after(ms, fire);
  if (ms > CHECK_MS) watch();
  return { cancel };
}

/** Like `clock.sleep`, with the timer of {@link afterEitherClock}. */
export function sleepOnEitherClock(clock: Clock, ms: number, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const wake = () => {
      signal.removeEventListener('abort', wake);
      timer.cancel();
      resolve();
    };
    const timer = afterEitherClock(clock, ms, wake);
    signal.addEventListener('abort', wake);
  });
}
