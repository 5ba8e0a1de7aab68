// Runs asynchronous work one call at a time, in the order of the calls. A failure rejects only its own call. Work never
// starts synchronously, and callers must bound the number of waiting calls.
//
// A seeded run depends on the order of microtasks, so an added `await` in this file can change what a seed replays.

export type SerialQueue = <T>(work: () => T | PromiseLike<T>) => Promise<T>;

const ignore = (): void => {};

export function serialQueue(): SerialQueue {
  let last = Promise.resolve();
  return (work) => {
    const done = last.then(work);
    last = done.then(ignore, ignore);
    return done;
  };
}

/** One queue for each key. A key is kept only while it has work. */
export function keyedSerialQueue(): <T>(key: string, work: () => T | PromiseLike<T>) => Promise<T> {
  const last = new Map<string, Promise<void>>();
  return (key, work) => {
    const done = (last.get(key) ?? Promise.resolve()).then(work);
    const settled = done.then(ignore, ignore);
    last.set(key, settled);
    void settled.then(() => {
      if (last.get(key) === settled) last.delete(key);
    });
    return done;
  };
}
