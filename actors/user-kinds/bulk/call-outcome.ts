// Reads the outcome of the call that a `send` has made on an actor of `defineHandlers`. The operation does not `ask`,
// because a failed call must stay as a dead letter.
import { asTroupeError, decodeReply, encode } from '../../../messaging/envelope.ts';
import { idOfKey } from '../../../messaging/identity.ts';
import type { WaitRequest } from '../../../messaging/state-wait.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { isSendPending, RETURNED } from '../../machines/index.ts';
import type { SourceHost } from '../../resources/index.ts';
import { recordIn } from '../../runtime/index.ts';
import type { Outcome, Target } from './machine.ts';
import type { Plan } from './plan.ts';

/** How long an operation follows one call. An actor keeps the outcome for two minutes. */
const FOLLOW_MS = 30_000;
const REQUEST_MS = 5_000;

/** Never rejects. */
export async function outcomeOfCall(
  host: SourceHost,
  plan: Plan,
  target: Target,
  sendId: string,
): Promise<Outcome> {
  const { bucket, subjects, world } = host;
  const { acceptedAt = world.clock.now() } = target;
  try {
    const entry = await bucket.get(target.key);
    const record = entry && recordIn(entry);
    if (!isSendPending(record, sendId)) {
      const uid = record?.object.metadata.uid ?? '';
      // The operation never confirms an error, so the call's dead letter stays.
      const ticket = { uid, visits: { [RETURNED]: 0 }, sendId, confirms: true as const };
      // With `call`, an exception would be a reply.
      const wait: WaitRequest = { ticket, event: { ...JSON.parse(plan.spec.body!), call: undefined } };
      const subject = subjects.api('wait', idOfKey(target.key));
      decodeReply(await world.bus.request(subject, encode(wait), { timeoutMs: REQUEST_MS }));
      return { type: 'succeeded' };
    }
  } catch (thrown) {
    const error = asTroupeError(thrown);
    if (error.code === 'STEP_FAILED' || error.code === 'CONFLICT') return { type: 'failed', error };
    // An edit or a deletion has ended the call, or its outcome has expired.
    if (error.details.applied || hasCode(error, 'UNREACHABLE', 'NOT_FOUND')) return { type: 'unconfirmed' };
  }
  const isOver = Math.abs(world.clock.now() - acceptedAt) >= FOLLOW_MS;
  return isOver ? { type: 'unconfirmed' } : { type: 'continued', target: { ...target, acceptedAt } };
}
