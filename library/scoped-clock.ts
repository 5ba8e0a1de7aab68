// A clock whose timers can all be cancelled, so that simulated containers and pulls do not keep the process alive
// after their cluster is closed.
import { sleepOn } from '../messaging/memory/index.ts';
import type { Clock, Timer } from '../messaging/ports.ts';

export interface ScopedClock extends Clock {
  /** Cancels the pending timers. Their sleeps never resolve. */
  cancelAll(): void;
}

export function scopedClock(clock: Clock): ScopedClock {
  const pending = new Set<Timer>();
  const after = (ms: number, run: () => void): Timer => {
    const timer = clock.after(ms, () => {
      pending.delete(timer);
      run();
    });
    pending.add(timer);
    return {
      cancel() {
        pending.delete(timer);
        timer.cancel();
      },
    };
  };
  return {
    now: () => clock.now(),
    monotonic: () => clock.monotonic(),
    after,
    sleep: sleepOn(after),
    cancelAll() {
      for (const timer of pending) timer.cancel();
      pending.clear();
    },
  };
}
