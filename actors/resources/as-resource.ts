// Decides on a message with an activation's cached record, and prepares the result for its commit.

import type { ActorId } from '../../messaging/identity.ts';
import type { World } from '../../messaging/ports.ts';
import {
  type Decision,
  decide,
  decideVerb,
  isVerb,
  type LoadedRecord,
} from '../machines/decisions/decide.ts';
import { decideUserMessage, withOutbox } from '../machines/decisions/decide-outbox.ts';
import { UPGRADE } from '../machines/lifecycle/release.ts';
import { replyTo } from '../machines/outbox/replies.ts';
import type { ActivationHost, ActiveActor, ActorKind } from '../runtime/activation/activation-host.ts';
import type { CachedRecord } from '../runtime/activation/cached-record.ts';
import type { ActorMessage } from '../runtime/activation/mailbox.ts';
import { createsActor, decideFirstMessage } from './admission/first-message.ts';
import { admitOnce } from './admission/slow-results.ts';
import { recordIn } from './history/changes.ts';
import { decideCorrection, withClientStatus } from './verbs/client-status.ts';
import { checkObjectSize } from './verbs/sizes.ts';
import type { VerbOutcome } from './verbs/verbs.ts';

/** Asynchronous if the message needs admission. Errors: `TOO_LARGE`, and those of admission and of the decision. */
export function decideOnCached(
  actor: ActiveActor,
  kind: ActorKind,
  cache: CachedRecord,
  host: ActivationHost,
  message: ActorMessage,
): Decision | Promise<Decision> {
  const step = (given: ActorMessage, loaded: LoadedRecord | undefined, outcome?: VerbOutcome) =>
    decideOn(actor.id, kind, cache, host.world, given, loaded, outcome);
  const { current } = cache;
  const finish = (decision: Decision) =>
    actor.definition.isHosted ? withMessages(decision, actor, kind, cache, host.world, message) : decision;
  if (isVerb(message.event))
    return admitOnce(actor, message, current, host, (outcome) =>
      finish(step(message, cache.current, outcome)),
    );
  // COMPAT(0.2.0): only its earlier versions show which timers of such a record have fired.
  if (message.event.type === UPGRADE && !current?.record.actor.release) {
    return host.bucket.history(actor.key).then((entries) => {
      const past = entries.flatMap((entry) => recordIn(entry) ?? []);
      return finish(step({ ...message, event: { type: UPGRADE, past } }, current));
    });
  }
  if (!current && createsActor(actor, message))
    return decideFirstMessage(actor, message, host, step).then(finish);
  return finish(step(message, current));
}

/** Adds the outbox and the declared reply to the decision of a user's actor. */
function withMessages(
  decided: Decision,
  { id, span }: ActiveActor,
  { definition, stepper }: ActorKind,
  cache: CachedRecord,
  { clock }: World,
  message: ActorMessage,
): Decision {
  const sent = withOutbox(
    decided,
    message,
    cache.current,
    { id, definition, stepper, nowMs: clock.now() },
    span?.traceparent,
  );
  const decision = sent === decided ? sent : { ...sent, record: cache.versioned(sent.record!) };
  const after = decision.record ?? cache.current?.record;
  const value = after && replyTo(definition, message, after);
  return value ? { ...decision, object: undefined, value } : decision;
}

/** `outcome` is the result of admission, for a write verb. */
function decideOn(
  id: ActorId,
  { definition, stepper }: ActorKind,
  cache: CachedRecord,
  { bus, clock }: World,
  message: ActorMessage,
  loaded: LoadedRecord | undefined,
  outcome?: VerbOutcome,
): Decision {
  const context = { id, definition, stepper, nowMs: clock.now() };
  const stepped = () =>
    definition.isHosted
      ? decideUserMessage(message, loaded, context, outcome)
      : outcome
        ? decideVerb(outcome, message, loaded, context)
        : decide(message, loaded, context);
  const decision =
    decideCorrection(message, loaded?.record) ??
    withClientStatus(stepped(), loaded?.record, outcome, context);
  if (decision.object && message.event.type !== 'object.delete') {
    checkObjectSize(definition.kind, id, cache.current?.record.object, decision.object, bus.maxPayloadBytes);
  }
  const record = decision.record && cache.versioned(decision.record);
  return record === decision.record ? decision : Object.assign({}, decision, { record });
}
