// The callers that wait for a view to reach a revision.

import type { Clock } from '../../../../messaging/ports.ts';

interface Waiter {
  readonly revision: number;
  wake(error?: Error): void;
}

export class RevisionWaiters {
  private readonly clock: Clock;
  private readonly waiters = new Set<Waiter>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Rejects with the result of `timeoutError` after `withinMs`. */
  wait(revision: number, withinMs: number, timeoutError: () => Error): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = this.clock.after(withinMs, () => wake(timeoutError()));
      const wake = (error?: Error) => {
        this.waiters.delete(waiter);
        timer.cancel();
        if (error) reject(error);
        else resolve();
      };
      const waiter = { revision, wake };
      this.waiters.add(waiter);
    });
  }

  wakeUpTo(revision: number): void {
    if (this.waiters.size === 0) return;
    for (const waiter of this.waiters) if (waiter.revision <= revision) waiter.wake();
  }

  wakeAll(error?: Error): void {
    for (const waiter of this.waiters) waiter.wake(error);
  }
}
