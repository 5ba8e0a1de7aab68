// Helpers for combining and racing abort signals.
import { ABORTED, sharedAbortController } from '../messaging/shared-abort.ts';

/** Returns a signal that is aborted when either input is. `release` removes the listeners from both. */
export function combineSignals(first: AbortSignal, second: AbortSignal | undefined) {
  if (!second) return { signal: first, release: () => {} };
  const combined = sharedAbortController();
  const abort = () => combined.abort(ABORTED);
  if (first.aborted || second.aborted) abort();
  first.addEventListener('abort', abort);
  second.addEventListener('abort', abort);
  const release = () => {
    first.removeEventListener('abort', abort);
    second.removeEventListener('abort', abort);
  };
  return { signal: combined.signal, release };
}

/** The result of `work`, or undefined as soon as `signal` aborts. */
export function unlessAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T | undefined> {
  if (!signal) return work;
  return new Promise((resolve, reject) => {
    const abort = (): void => resolve(undefined);
    if (signal.aborted) abort();
    signal.addEventListener('abort', abort);
    void work.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
  });
}
