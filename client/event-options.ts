// A host that refuses an option of `send` or `ask` lists only those that reach it. This adds those of the client.
import { hasCode, TroupeError } from '../schemas/errors.ts';

/** Returns any other error as it is. */
export function withClientOptions(error: unknown, hasUntil: boolean): unknown {
  if (!hasCode(error, 'BAD_REQUEST') || !['send', 'ask'].includes(String(error.details.option))) return error;
  const names = hasUntil ? 'requestId, caller, withinMs, signal' : 'requestId, caller';
  return new TroupeError(error.code, `${error.message}; the client takes ${names}`, {
    details: error.details,
  });
}
