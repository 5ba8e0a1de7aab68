// The API rejects some writes before they reach their actor. If such a request was retried, another attempt may have
// passed earlier or may pass later, so only the actor can make the rejection final.
import { statusOf } from '../../../messaging/envelope.ts';
import type { ActorId } from '../../../messaging/identity.ts';
import { isFinal, isRefusal } from '../../../messaging/outcome.ts';
import { mayHaveDuplicates } from '../../../messaging/session.ts';
import { type ActorResponse, REFUSED, type Router, type Sender } from '../../runtime/index.ts';

/** Resolves to the reply of an earlier attempt that was applied. Otherwise it throws the rejection, or `TIMEOUT`. */
export async function finalizeRefusal(
  router: Router,
  target: ActorId,
  eventType: string,
  { id, identity, withinMs }: Pick<Sender, 'id' | 'identity' | 'withinMs'>,
  error: unknown,
  digest?: string,
): Promise<ActorResponse> {
  if (!mayHaveDuplicates(identity) || !isRefusal(error) || isFinal(error)) throw error;
  const event = { type: REFUSED, eventType, digest, status: statusOf(error) };
  return router.ask(target, event, { from: 'api', id, identity, withinMs }).catch((answer: unknown) => {
    throw isRefusal(answer) && !isFinal(answer) ? error : answer;
  });
}
