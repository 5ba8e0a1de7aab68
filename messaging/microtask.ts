// Replaces `queueMicrotask`, which Jest's fake timers intercept.

/** Runs `work` after the current synchronous code, before any timer or I/O. */
export function inMicrotask(work: () => void): void {
  void Promise.resolve().then(work);
}
