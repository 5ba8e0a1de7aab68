// Keeps an error that Troupe has already reported from ending the process as an unhandled rejection or an uncaught
// exception.
//
// The error is thrown in a user's callback, so Troupe cannot add a handler for it. It listens to the process instead,
// but only for the turn of the event loop in which it throws the error.
import { setImmediate } from 'node:timers';

/** By the event of the process, how to raise an error again. */
const RAISE = {
  unhandledRejection: (reason: unknown) => void Promise.reject(reason),
  uncaughtException: (error: unknown) =>
    process.nextTick(() => {
      throw error;
    }),
};

let reported: Set<unknown> | undefined;

/** Returns the error, for the caller to throw. The program's own listeners still get it. */
export function asReported<Thrown>(error: Thrown): Thrown {
  reported ??= listen();
  reported.add(error);
  return error;
}

function listen(): Set<unknown> {
  const errors = new Set<unknown>();
  const ends = Object.entries(RAISE).map(([event, raise]) => {
    const others: unknown[] = [];
    const listener = (reason: unknown): void => {
      if (!errors.has(reason) && process.listenerCount(event) === 1) others.push(reason);
    };
    (process as NodeJS.EventEmitter).prependListener(event, listener);
    return () => {
      process.off(event, listener);
      // Any listener turns off the default of Node.js, so other errors are raised again.
      others.forEach(raise);
    };
  });
  setImmediate(() => {
    reported = undefined;
    for (const end of ends) end();
  });
  return errors;
}
