// Makes the error of a request point at its caller. V8 adds the async functions that await a promise to a stack that is
// captured while it is rejected, so a successful request captures nothing. That needs one reaction on each promise
// between the request and its caller.
import type { ActorId } from '../messaging/identity.ts';
import { withCall } from '../messaging/telemetry/summary.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';

/** Copies a `TroupeError` with the current stack, since several requests can fail with one error. */
export function withCallerStack(error: unknown): unknown {
  return error instanceof TroupeError ? copyOf(error, error.message, withCallerStack) : error;
}

/** As `withCallerStack`, for an event. An error that ends its retries or its wait also names the call. */
export function callerError(error: unknown, kind: string, id: ActorId, type: unknown): unknown {
  if (!(error instanceof TroupeError)) return error;
  const { message } = error;
  const hasTimedOut = hasCode(error, 'TIMEOUT', 'UNAVAILABLE');
  return copyOf(error, hasTimedOut ? withCall(message, kind, id, type) : message, callerError);
}

function copyOf(error: TroupeError, message: string, callee: (...args: never[]) => unknown): TroupeError {
  const copy = Object.assign(new TroupeError(error.code, message, error), error);
  Object.setPrototypeOf(copy, Object.getPrototypeOf(error));
  Error.captureStackTrace(copy, callee);
  return copy;
}
