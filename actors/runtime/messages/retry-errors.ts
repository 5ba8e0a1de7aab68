// The retryable errors of an activation.
import { asTroupeError } from '../../../messaging/envelope.ts';
import { TroupeError } from '../../../schemas/errors.ts';

/** Every compare-and-set failed, because of other writers or a leader without a quorum. The client can retry. */
export function commitFailedError(key: string, cause: unknown): TroupeError {
  const text = `"${key}" cannot be stored right now: ${asTroupeError(cause).message}`;
  return new TroupeError('UNAVAILABLE', text, { cause });
}

/** A former owner can still be subscribed, so this does not prove that the new owner missed the message. */
export function actorMovedError(key: string): TroupeError {
  return new TroupeError('UNAVAILABLE', `"${key}" has moved to another host`, { details: { moved: true } });
}

/** Another writer won the compare-and-set. It never leaves the activation, which loads the record and decides again. */
export class LostCommit extends Error {}
