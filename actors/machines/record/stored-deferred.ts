// The events that a state of a user's machine has deferred, as they are stored.

import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { ActorMessage } from '../../runtime/index.ts';

/** The deadline that is due while the machine would no longer defer one of the events. */
export const RECALL = 'troupe.recall';

// Options of a message. They are symbols, so no message from the bus has them.
/** This `ask` precedes the stored events. */
export const IS_OLDEST = Symbol('isOldest');
/** The message only creates its actor. */
export const CREATE_ONLY = Symbol('createOnly');

export function hasOption({ options }: Pick<ActorMessage, 'options'>, option: symbol): boolean {
  return (options as Record<symbol, unknown> | undefined)?.[option] === true;
}

/** Ends a step that defers its event. A caller gets it only if it has stopped waiting for its turn. */
export function deferralError(type: string): TroupeError {
  const details = { deferred: true, retryAfterSeconds: 1 };
  return new TroupeError('TOO_MANY_REQUESTS', `the actor is busy, and defers "${type}"`, { details });
}

export function isDeferral(error: unknown): error is TroupeError {
  return hasCode(error, 'TOO_MANY_REQUESTS') && error.details.deferred === true;
}

/** For an event that is still deferred when its actor is deleted. */
export function droppedError(): TroupeError {
  return new TroupeError('NOT_FOUND', 'the actor was deleted while it deferred the event');
}
