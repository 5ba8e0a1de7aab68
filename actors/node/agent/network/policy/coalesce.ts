// Runs a task one call at a time, merging the calls that wait.

/** The returned function settles with a run of `task` that began after it was called. */
export function coalesce(task: () => Promise<void>): () => Promise<void> {
  let idle: Promise<void> = Promise.resolve();
  let next: Promise<void> | undefined;
  return () => {
    if (next) return next;
    next = idle.then(() => {
      next = undefined;
      return task();
    });
    idle = next.catch(() => {});
    return next;
  };
}
