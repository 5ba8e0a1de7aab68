// Lets a simulated clock wait until all pending promise callbacks have run.
import { scheduler } from 'node:timers/promises';

/**
 * Resolves on the next turn of the event loop, after Node has drained its microtask queue. The fake timers of Jest and
 * Vitest replace `setImmediate`, but not the scheduler.
 */
export function settled(): Promise<void> {
  return scheduler.yield();
}
