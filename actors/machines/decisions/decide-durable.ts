// Decides on a message to a user's actor. It adds the kernel's part to the machine's step: expiry, schedules, the
// event's name for history, and the fact about a change of state. Pure.

import type { Clock } from '../../../messaging/ports.ts';
import { withDeletionTimestamp } from '../../../schemas/deletion.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/same-json.ts';
import type { ActorDefinition } from '../../resources/definition/definition.ts';
import { DELETE_SELF } from '../../resources/kinds/machine-types.ts';
import type { VerbOutcome } from '../../resources/verbs/verbs.ts';
import { type ActorMessage, isUserEvent, usernameOf } from '../../runtime/activation/mailbox.ts';
import type { ActorRecord } from '../../runtime/store/record.ts';
import { isClockAhead, localDeadlines } from '../../runtime/timers/clock-skew.ts';
import {
  dueExpiry,
  isExpiry,
  isKernelTimer,
  scheduledEvent,
  withKernelTimers,
} from '../lifecycle/kernel-timers.ts';
import { isOutdated, releaseOf, UPGRADE, upgradeStep } from '../lifecycle/release.ts';
import { timerEventType } from '../record/stored-machine.ts';
import { isFinalState } from '../xstate/declarations.ts';
import {
  DEADLINE,
  type DecideContext,
  type Decision,
  decide,
  decideVerb,
  decisionFromStep,
  type LoadedRecord,
} from './decide.ts';

/** `outcome` is the result of admission, for a write verb. */
export function decideForUser(
  received: ActorMessage,
  loaded: LoadedRecord | undefined,
  context: DecideContext,
  outcome?: VerbOutcome,
): Decision {
  const before = loaded?.record;
  const message = before ? firstOfSameTime(received, before) : received;
  // The upgrade that precedes a message has failed. This repeats its error for the sender.
  const needsUpgrade = message.event.type !== UPGRADE && message.event.type !== 'object.delete';
  if (needsUpgrade && before && isOutdated(before, context.definition))
    upgradeStep(before, context.definition, context.nowMs);
  const isActivity = outcome ? message.from === 'api' : isUserEvent(message);
  let decision = outcome
    ? decideVerb(outcome, message, loaded, context)
    : decideEvent(message, loaded, context);
  // A message that changes nothing still restarts the idle timer.
  if (
    !decision.record &&
    before &&
    isActivity &&
    context.definition.lifecycle?.expireAfter?.idle !== undefined
  )
    decision = { ...decision, record: recommitted(before, message, context.nowMs) };
  if (!decision.record || decision.record.actor.quarantine) return decision;
  const { object, actor } = decision.record;
  const { nowMs } = context;
  const deletesSelf = decision.effects.some(({ type }) => type === DELETE_SELF);
  const deadlines = withKernelTimers(decision.record, context.definition, { nowMs, isActivity, deletesSelf });
  const storedAt = Object.keys(deadlines).length > 0 ? nowMs : undefined;
  const release = releaseOf(decision.record, context.definition);
  const isTimer = message.event.type === DEADLINE;
  const event = outcome || isTimer ? undefined : { id: message.id, type: message.event.type };
  const record = { object, actor: { ...actor, deadlines, storedAt, event, release } };
  if (!before || sameJson(before.actor.value, actor.value)) return { ...decision, record };
  const cause = isTimer
    ? timerEventType(before.actor.machine, String(message.event.deadline))
    : message.event.type;
  const params = { fact: 'transitioned', from: before.actor.value, event: cause };
  return { ...decision, record, effects: [{ type: 'announce', params }, ...decision.effects] };
}

/** As in xstate, timers with the same time fire in the order in which they were set. */
function firstOfSameTime(message: ActorMessage, { actor: { deadlines } }: ActorRecord): ActorMessage {
  const { type, deadline } = message.event;
  if (type !== DEADLINE || isKernelTimer(deadline)) return message;
  const first = Object.keys(deadlines).find(
    (id) => deadlines[id] === deadlines[deadline] && !isKernelTimer(id),
  );
  return first === undefined ? message : { ...message, event: { type, deadline: first } };
}

/** The kernel's events that must be committed before this message. Each sees the record that the one before left. */
export function* eventsDueBefore(
  message: ActorMessage,
  cache: { readonly current: LoadedRecord | undefined },
  definition: ActorDefinition,
  clock: Clock,
): Iterable<ActorMessage['event']> {
  if (cache.current && isOutdated(cache.current.record, definition)) yield { type: UPGRADE };
  // A message must not reach an actor that is about to be deleted, since its result would be lost.
  const isWrite = isUserEvent(message) || /^object\.(?!delete)/.test(message.event.type);
  const deadline = isWrite && cache.current && dueExpiry(cache.current.record, clock.now());
  if (deadline) yield { type: DEADLINE, deadline };
}

function decideEvent(
  message: ActorMessage,
  loaded: LoadedRecord | undefined,
  context: DecideContext,
): Decision {
  if (loaded && message.event.type === UPGRADE) {
    const step = upgradeStep(loaded.record, context.definition, context.nowMs, message.event.past);
    return decisionFromStep(loaded.record, step, message, context);
  }
  if (!loaded || loaded.record.actor.quarantine) return decide(message, loaded, context);
  const { object, actor } = loaded.record;
  const { type, deadline } = message.event;
  if (type === DEADLINE && isKernelTimer(deadline)) {
    const isDue = actor.deadlines[deadline]! <= context.nowMs && !isClockAhead(actor.storedAt, context.nowMs);
    if (isDue)
      return { ...fire(deadline, message, loaded, context), object: undefined, value: { accepted: true } };
  }
  const isReplaceable = object.metadata.deletionTimestamp && context.definition.initialSpec;
  return isReplaceable && isUserEvent(message)
    ? decideWhileTerminating(message, loaded, context)
    : decide(message, loaded, context);
}

function fire(id: string, message: ActorMessage, loaded: LoadedRecord, context: DecideContext): Decision {
  const { object, actor } = loaded.record;
  const { [id]: _fired, ...deadlines } = actor.deadlines;
  const rest = { ...loaded, record: { object, actor: { ...actor, deadlines } } };
  if (isExpiry(id)) {
    const deleted = withDeletionTimestamp(object, 0, context.nowMs);
    const outcome = { object: deleted, event: 'object.deleted', result: 'configured', warnings: [] } as const;
    return decideVerb(outcome, { ...message, event: { type: 'object.delete' } }, rest, context);
  }
  const event = scheduledEvent(id, context.definition);
  const decision = event && decide({ ...message, event, uid: object.metadata.uid }, rest, context);
  if (decision?.record) return decision;
  const record = recommitted(rest.record, message, context.nowMs);
  return { record, remove: false, effects: [], object, value: undefined };
}

/** Only a cleanup state takes events. Any other event is retried by its sender, and creates the next actor. */
function decideWhileTerminating(
  message: ActorMessage,
  loaded: LoadedRecord,
  context: DecideContext,
): Decision {
  const { object, actor } = loaded.record;
  if (actor.isCleaningUp && !isFinalState(context.definition.machine.root, actor.value)) {
    const decision = decide(
      { ...message, options: { ...message.options, mustHandle: false } },
      loaded,
      context,
    );
    if (decision.record) return decision;
  }
  throw new TroupeError(
    'UNAVAILABLE',
    `${object.kind} "${object.metadata.name}" is being deleted, and can be created again when it is gone`,
  );
}

/** The same state, as the commit of another message. */
function recommitted({ object, actor }: ActorRecord, message: ActorMessage, nowMs: number): ActorRecord {
  const deadlines = localDeadlines(actor, nowMs);
  return {
    object,
    actor: { ...actor, deadlines, applied: message.id, user: usernameOf(message), traceparent: undefined },
  };
}
