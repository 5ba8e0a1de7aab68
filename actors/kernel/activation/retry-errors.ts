// The errors by which an activation asks the sender to try again.
import { asTroupeError } from '../../../messaging/envelope.ts';
import { TroupeError } from '../../../schemas/errors.ts';

/**
 * Others write it all the time; or a leader that has lost the other servers keeps refusing what comes after a write
 * that it cannot complete. Neither is a conflict for who asked: it is asked again, here or where it has moved.
 */
export function unstored(key: string, cause: unknown, isUnsure: boolean): TroupeError {
  const text = `"${key}" cannot be stored right now: ${asTroupeError(cause).message}`;
  return new TroupeError(isUnsure ? 'TIMEOUT' : 'UNAVAILABLE', text, { cause });
}

export function moved(key: string): TroupeError {
  return new TroupeError('UNAVAILABLE', `"${key}" has moved to another host`);
}

/** Marks a refusal that may be the result of an earlier attempt of the same request. */
export function asRepeated(error: TroupeError): TroupeError {
  return new TroupeError(error.code, error.message, {
    details: { ...error.details, repeated: true },
    cause: error,
  });
}
