// Lets a simulated clock wait until all pending promise callbacks have run.

/** Resolves on the next turn of the event loop, after Node has drained its microtask queue. */
export function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
