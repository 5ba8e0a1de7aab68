// Keeps an error that Troupe has already reported from ending the process as an unhandled rejection.
//
// The rejected promise belongs to a user's async callback, so Troupe cannot add a handler to it. It listens to the
// process instead, but only for the turn of the event loop in which it throws the error.
import { setImmediate } from 'node:timers';

const EVENT = 'unhandledRejection';

let reported: Set<unknown> | undefined;

/** Returns the error, for the caller to throw. The program's own listeners still get its rejection. */
export function asReported<Thrown>(error: Thrown): Thrown {
  reported ??= listen();
  reported.add(error);
  return error;
}

function listen(): Set<unknown> {
  const errors = new Set<unknown>();
  const others: unknown[] = [];
  const listener = (reason: unknown): void => {
    if (!errors.has(reason) && process.listenerCount(EVENT) === 1) others.push(reason);
  };
  process.prependListener(EVENT, listener);
  setImmediate(() => {
    process.off(EVENT, listener);
    reported = undefined;
    // Any listener turns off the default of Node.js, so other rejections are raised again.
    for (const reason of others) void Promise.reject(reason);
  });
  return errors;
}
