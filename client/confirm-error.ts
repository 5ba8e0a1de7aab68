// Tells an actor that the error of a call has reached its caller. Otherwise the actor keeps the call as a dead letter.

import { asTroupeError, type Reply } from '../messaging/envelope.ts';
import type { ActorId } from '../messaging/identity.ts';
import { appliedWithoutResult, letterOf, redeliveredError, withoutLetter } from '../messaging/outcome.ts';
import type { WaitRequest } from '../messaging/state-wait.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import { callApi, mayNotConfirm, type Requester } from './request.ts';

/** Resolves to the error that the caller may get. It is a `TIMEOUT` if an operator may still retry the call, or has. */
export async function confirmedError(
  requester: Requester,
  id: ActorId,
  error: unknown,
  isAwaited = true,
): Promise<unknown> {
  const letter = letterOf(error);
  if (letter === undefined) return error;
  if (!isAwaited) return appliedWithoutResult('its caller has stopped waiting');
  // Hosts require the other fields of any `wait`.
  const body: WaitRequest = {
    ticket: { letter, uid: '', visits: { returned: 0 }, result: {} },
    event: { type: '' },
  };
  try {
    const { value } = await callApi(requester, { verb: 'wait', id, body });
    if (!(value as Reply).value) return redeliveredError();
  } catch (cause) {
    const text = `the call has failed, and may be kept as a dead letter: ${asTroupeError(cause).message}`;
    if (hasCode(cause, 'FORBIDDEN')) mayNotConfirm.add(requester.session);
    return new TroupeError('TIMEOUT', text, { cause: error });
  }
  return withoutLetter(error as TroupeError);
}
