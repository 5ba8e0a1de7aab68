// The messages that tell a sender of an event that its receiver did not take. Pure.

import type { AnyEventObject } from 'xstate';
import { fromToken, idOfKey } from '../../../messaging/identity.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { taggedJson } from '../../../schemas/custom/tagged-values.ts';
import { orElse, type TroupeError } from '../../../schemas/errors.ts';
import type { CallNotes, EventMessage, NewMessage } from '../../runtime/index.ts';
import type { OutboxFailed } from '../definition/outbox-protocol.ts';
import { checkMessageFits } from '../record/stored-outbox.ts';

interface FailedSend {
  readonly event: AnyEventObject;
  readonly error: TroupeError;
  readonly notes?: CallNotes;
}

export function receiverOf(key: string): OutboxFailed['to'] {
  const { plural, namespace, name } = idOfKey(key);
  return { kind: fromToken(plural), namespace, id: idOf({ metadata: { name } }) };
}

/** The call of the sender's `onRefused`. Undefined unless it has named one, the error is a refusal, and it fits. */
export function refusalMessage(
  receiver: string,
  { event: { type, ...fields }, error, notes }: FailedSend,
  hasHandlers: boolean,
): EventMessage | undefined {
  if (!notes?.onRefused || !error.details.refused) return undefined;
  const { sender, method } = notes.onRefused;
  const input = {
    to: receiverOf(receiver),
    method: type,
    input: hasHandlers ? fields.input : fields,
    reason: error.message,
  };
  const message = { to: sender, event: taggedJson({ type: method, input }) };
  return orElse(undefined, () => {
    checkMessageFits(message);
    return message;
  });
}

/** The same for a refusal that the sender's outbox has got. Only a machine refuses a `send` before it accepts it. */
export function ownRefusalMessage(
  sender: string,
  sent: NewMessage,
  error: TroupeError,
): EventMessage | undefined {
  if (!('to' in sent) || !sent.onRefused) return undefined;
  const notes = { onRefused: { sender, method: sent.onRefused } };
  return refusalMessage(sent.to, { event: sent.event, error, notes }, false);
}
