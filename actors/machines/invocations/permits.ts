// Limits the number of a kind's invocations that run in this process. The others wait, in order of arrival.

import type { InvocationLimits } from '../definition/invocation-limits.ts';

class Semaphore {
  private free: number;
  /** Each belongs to a stored invocation, so the activations bound their number. */
  private readonly waiting = new Set<() => void>();

  constructor(limit: number) {
    this.free = limit;
  }

  /** Calls `onTaken` when a permit is free, which may be at once. The permit or the wait ends with `signal`. */
  take(signal: AbortSignal, onTaken: () => void): void {
    const release = () => {
      if (this.waiting.delete(onTaken)) return;
      const [next] = this.waiting;
      if (!next) this.free += 1;
      else {
        this.waiting.delete(next);
        // A chain of invocations that end at once must not deepen the stack.
        void Promise.resolve().then(next);
      }
    };
    if (signal.aborted) return;
    signal.addEventListener('abort', release);
    if (this.free === 0) this.waiting.add(onTaken);
    else {
      this.free -= 1;
      onTaken();
    }
  }
}

export class Permits {
  private readonly total: Semaphore | undefined;
  private readonly actors: ReadonlyMap<string, Semaphore>;

  constructor({ total, actors }: InvocationLimits) {
    this.total = total === undefined ? undefined : new Semaphore(total);
    this.actors = new Map([...actors].map(([name, limit]) => [name, new Semaphore(limit)]));
  }

  /** One that waits for its own logic holds no permit of the total, so it blocks no other logic. */
  take(name: string, signal: AbortSignal, onTaken: () => void): void {
    const own = this.actors.get(name);
    const takeTotal = () => (this.total ? this.total.take(signal, onTaken) : onTaken());
    if (own) own.take(signal, takeTotal);
    else takeTotal();
  }
}
