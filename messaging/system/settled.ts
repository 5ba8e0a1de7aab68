// Lets a simulated clock wait until all pending promise callbacks have run.
import { scheduler } from 'node:timers/promises';

const computations = new Set<Promise<unknown>>();

/**
 * Resolves on a later turn of the event loop, after Node has drained its microtask queue. The fake timers of Jest and
 * Vitest replace `setImmediate`, but not the scheduler.
 */
export async function settled(): Promise<void> {
  await scheduler.yield();
  while (computations.size > 0) {
    await Promise.allSettled(computations);
    await scheduler.yield();
  }
}

/**
 * Makes `settled` wait for `work`, so that a computation on another thread, such as a signature, takes no virtual time.
 * `work` must not wait for a virtual clock.
 */
export function computed<T>(work: Promise<T>): Promise<T> {
  const forget = (): void => void computations.delete(work);
  computations.add(work);
  work.then(forget, forget);
  return work;
}
