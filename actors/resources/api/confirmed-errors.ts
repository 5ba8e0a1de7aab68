// Confirms the error of a handler's call for a client that does not (machines/handlers/confirmations.ts). The actor
// cannot do that: it does not know whether its reply has reached this host, or whether the host has given up.

import { asTroupeError, type Reply } from '../../../messaging/envelope.ts';
import type { ActorId } from '../../../messaging/identity.ts';
import { letterOf, redeliveredError, withoutLetter } from '../../../messaging/outcome.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { READ } from '../../machines/index.ts';
import type { VerbHost } from '../definition/definition.ts';

/** Throws the error that the client may get. It counts as waiting until the monotonic time `untilMs`. */
export async function throwConfirmed(
  host: VerbHost,
  id: ActorId,
  untilMs: number,
  error: unknown,
): Promise<never> {
  const letter = letterOf(error);
  if (letter === undefined) throw error;
  const unconfirmed = (why: string) =>
    new TroupeError('TIMEOUT', `the call has failed, and may be kept as a dead letter: ${why}`);
  if (untilMs < host.world.clock.monotonic()) throw unconfirmed('the request has expired');
  const { value } = await host.router.ask(id, { type: READ, letter }, { from: 'api' }).catch((cause) => {
    throw unconfirmed(asTroupeError(cause).message);
  });
  throw (value as Reply).value === false ? redeliveredError() : withoutLetter(error as TroupeError);
}
