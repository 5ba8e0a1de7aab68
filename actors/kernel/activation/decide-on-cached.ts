// Decides on a message with an activation's cached record, and prepares the result for its commit.
import type { ActorId } from '../../../messaging/identity.ts';
import type { World } from '../../../messaging/ports.ts';
import { checkObjectSize } from '../api/sizes.ts';
import type { VerbOutcome } from '../api/verbs.ts';
import type { ActorKind } from './activation-host.ts';
import type { CachedRecord } from './cached-record.ts';
import { type Decision, decide, decideVerb } from './decide.ts';
import type { ActorMessage } from './mailbox.ts';

/** `outcome` is the result of admission, for a write verb. Errors: `TOO_LARGE`, and those of the decision. */
export function decideOnCached(
  id: ActorId,
  { definition, stepper }: ActorKind,
  cache: CachedRecord,
  { bus, clock }: World,
  message: ActorMessage,
  outcome?: VerbOutcome,
): Decision {
  const context = { id, definition, stepper, nowMs: clock.now() };
  const decision = outcome
    ? decideVerb(outcome, message, cache.current, context)
    : decide(message, cache.current, context);
  if (decision.object && message.event.type !== 'object.delete') {
    checkObjectSize(id, cache.current?.record.object, decision.object, bus.maxPayloadBytes);
  }
  const record = decision.record && cache.versioned(decision.record);
  return record === decision.record ? decision : Object.assign({}, decision, { record });
}
