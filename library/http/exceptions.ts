// Decides what a page sees of a handler's exception. An error response shows none of it (responses.ts).
// An ask with `until` and a name in `call` gets the exception as a reply, which `hideExceptions` masks. The actor's own
// reply would not say where the message is from, so this asks for the error, and builds that reply from it.

import type { CallResult } from '../../actors/machines/index.ts';
import { withQuoteMark } from '../../migrations/records/outcomes.ts';
import { ERRORS, hasCode } from '../../schemas/errors.ts';
import type { Settings, UncheckedEvent } from './options.ts';

export const HIDDEN = { name: 'Error', message: ERRORS.STEP_FAILED.about };

export function wantsExceptionAsReply({ call, throws }: UncheckedEvent): boolean {
  return typeof call === 'string' && !throws;
}

/** Undefined unless the error is the exception of a function. */
export function publicException(error: unknown, { hideExceptions }: Settings): CallResult['error'] {
  if (!hasCode(error, 'STEP_FAILED') || error.details.name === undefined) return undefined;
  const { quotesOtherActor } = withQuoteMark(error.details);
  return hideExceptions || quotesOtherActor ? HIDDEN : { name: error.details.name, message: error.message };
}
