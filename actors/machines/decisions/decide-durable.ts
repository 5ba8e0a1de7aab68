// Decides on a message to a user's actor. To the machine's step it adds upgrades, expiry, schedules, the event's name
// for history, the fact about a change of state, the outbox and the declared reply. Pure.
import type { AnyEventObject } from 'xstate';
import { HEADER, type Reply } from '../../../messaging/envelope.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { RESERVED_EVENT } from '../../../messaging/user-event.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { plainJson, taggedJson } from '../../../schemas/custom/tagged-values.ts';
import { withDeletionTimestamp } from '../../../schemas/deletion.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { isOrdinary, sameJson } from '../../../schemas/json.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import {
  type ActorEvent,
  type ActorHandle,
  type ActorMessage,
  type ActorRecord,
  ANNOUNCE,
  DEADLINE,
  DELETE,
  type Decision,
  FORGET,
  isClockAhead,
  type LoadedRecord,
  OUTBOX_DUE,
  PROGRESS,
  REFUSED,
  UPGRADE,
} from '../../runtime/index.ts';
import type { MachineDefinition } from '../definition/definition.ts';
import {
  dueExpiry,
  isExpiry,
  isKernelTimer,
  scheduledEvent,
  withKernelTimers,
} from '../lifecycle/kernel-timers.ts';
import { upgradeStep } from '../lifecycle/upgrade-record.ts';
import { READ } from '../outbox/transport.ts';
import { CREATE_ONLY, hasOption, IS_OLDEST, isDeferral, RECALL } from '../record/stored-deferred.ts';
import { outboxOf, stateOf, timerEventType } from '../record/stored-machine.ts';
import { bytesOf } from '../record/stored-outbox.ts';
import { checkUntil, ticketOf, visitsAfter } from '../visits/visits.ts';
import { isFinalState, isOutdated, releaseOf } from '../xstate/declarations.ts';
import { DELETE_SELF } from '../xstate/declared-effects.ts';
import {
  type DecideContext,
  decideEvent,
  decideWrite,
  decisionFromStep,
  noChange,
  type ObjectWrite,
  recommitted,
  type StepRules,
} from './decide.ts';
import { decideDeferral, decideRecall, withRecall } from './decide-deferred.ts';
import { decideProgress, deletedError } from './decide-outbox.ts';

/** A reply to another actor is stored in the records of both. */
const MAX_REPLY_BYTES = 16 * 1024;

type Request = Pick<ActorMessage, 'event' | 'options'>;

export const DURABLE_RULES: StepRules = {
  isTrusted: ({ type }) => type === 'observation' || type === 'result' || type === 'report',
  /** A user's actor answers each event with its object. */
  onEvent(step, _event, before, message, context) {
    if (step.changed)
      return Object.assign({}, decisionFromStep(before, step, message, context), {
        headers: { [HEADER.result]: 'configured' },
      });
    if (message.options?.mustHandle) {
      const { kind, metadata } = before.object;
      throw new TroupeError(
        'CONFLICT',
        `${kind} "${metadata.name}" does not handle "${message.event.type}" in state ${JSON.stringify(step.value)}`,
      );
    }
    return { ...noChange(), object: before.object, headers: { [HEADER.result]: 'unchanged' } };
  },
  fieldsAfter(step, before, { event, origin, options }) {
    const isSame = sameJson(before?.actor.value, step.value);
    const kept = isSame ? before?.actor.observed : undefined;
    return {
      machine: step.machine,
      deferred: before?.actor.deferred,
      visits: (options?.until ?? before?.actor.visits) ? visitsAfter(step, before, options) : undefined,
      observed: origin.type === 'observation' ? (event.digest as string | undefined) : kept,
      isCleaningUp: (event.type === DELETE && !isSame) || before?.actor.isCleaningUp,
    };
  },
  /** A user's object outlives a final state, and can be deleted without reaching one. */
  isFinished: ({ done }, { object, actor }) =>
    object.metadata.deletionTimestamp !== undefined && (done || !actor.isCleaningUp),
};

/** True for an event that a client, another actor or a subscription sent to the machine. */
export function isUserEvent({ event, origin }: ActorMessage): boolean {
  return !DURABLE_RULES.isTrusted(origin) && !RESERVED_EVENT.test(event.type);
}

/** `write` is the result of admission, for a write verb. */
export function decideDurable(
  message: ActorMessage,
  loaded: LoadedRecord | undefined,
  context: DecideContext,
  write?: ObjectWrite,
): Decision {
  const { event, origin, options } = message;
  if (write) return decideWithLifecycle(message, loaded, context, write);
  if (event.type === FORGET || (origin.type === 'actor' && hasOption(message, CREATE_ONLY)))
    return noChange();
  if (event.type === PROGRESS)
    return decideProgress(message, loaded, context, (outcome) =>
      decideWithLifecycle(outcome, loaded, context),
    );
  if (origin.type === 'timer' && origin.deadline === OUTBOX_DUE && loaded)
    return noChange({ accepted: true });
  if (event.type === READ && !loaded) throw notFound(context.id);
  if (event.type === READ) return { ...noChange(), object: loaded!.record.object };
  const outbox = outboxOf(loaded?.record);
  if (outbox?.isDeleted && event.type !== REFUSED) {
    if (isUserEvent(message)) throw deletedError(message, outbox, context);
    return noChange();
  }
  const isHandled = isQuery(context.definition, event);
  if (options?.until) checkUntil(context.definition, options, isHandled);
  const given = isHandled ? { ...message, options: { ...options, mustHandle: false } } : message;
  return decideWithLifecycle(given, loaded, context);
}

function decideWithLifecycle(
  received: ActorMessage,
  loaded: LoadedRecord | undefined,
  context: DecideContext,
  write?: ObjectWrite,
): Decision {
  const { definition, nowMs } = context;
  const before = loaded?.record;
  const message = before ? firstOfSameTime(received, before) : received;
  const {
    origin,
    event: { type },
  } = message;
  // The upgrade that precedes a message has failed. This repeats its error for the sender.
  if (type !== UPGRADE && type !== DELETE && before && isOutdated(before, definition))
    upgradeStep(before, definition, nowMs);
  const isActivity = write ? message.from === 'api' : isUserEvent(message);
  let decision = write
    ? decideWrite(write, message, loaded, context)
    : decideOrDefer(message, loaded, context);
  // A message that changes nothing still restarts the idle timer.
  if (!decision.record && before && isActivity && definition.lifecycle?.expireAfter?.idle !== undefined)
    decision = { ...decision, record: recommitted(before, nowMs) };
  if (!decision.record || decision.record.actor.quarantine) return decision;
  const { object, actor } = decision.record;
  const deletesSelf = decision.effects.some((effect) => effect.type === DELETE_SELF);
  const { expireAfter, schedules } = definition.lifecycle ?? {};
  const timers =
    deletesSelf || expireAfter || schedules || Object.keys(actor.deadlines).length > 0
      ? withKernelTimers(decision.record, definition, { nowMs, isActivity, deletesSelf })
      : actor.deadlines;
  const deadlines = actor.deferred
    ? withRecall({ object, actor: { ...actor, deadlines: timers } }, context)
    : timers;
  const storedAt = Object.keys(deadlines).length > 0 ? nowMs : undefined;
  const release = releaseOf(decision.record, definition);
  const isRecall = origin.type === 'timer' && origin.deadline === RECALL;
  const recalled = isRecall
    ? before?.actor.deferred?.find((one) => !actor.deferred?.includes(one))?.event.type
    : undefined;
  const event =
    write || (origin.type === 'timer' && !recalled) ? undefined : { id: message.id, type: recalled ?? type };
  const record = { object, actor: Object.assign({}, actor, { deadlines, storedAt, event, release }) };
  if (!before || sameJson(before.actor.value, actor.value)) return { ...decision, record };
  const cause =
    recalled ?? (origin.type === 'timer' ? timerEventType(before.actor.machine, origin.deadline) : type);
  const params = { fact: 'transitioned', from: before.actor.value, event: cause };
  return { ...decision, record, effects: [{ type: ANNOUNCE, params }, ...decision.effects] };
}

/** As in xstate, timers with the same time fire in the order in which they were set. */
function firstOfSameTime(message: ActorMessage, { actor: { deadlines } }: ActorRecord): ActorMessage {
  const { origin } = message;
  if (origin.type !== 'timer' || isKernelTimer(origin.deadline) || origin.deadline === RECALL) return message;
  const first = Object.keys(deadlines).find(
    (id) => deadlines[id] === deadlines[origin.deadline] && !isKernelTimer(id) && id !== RECALL,
  );
  return first === undefined ? message : { ...message, origin: { type: 'timer', deadline: first } };
}

/** See {@link Behavior.dueBefore}. */
export function* eventsDueBefore(
  message: ActorMessage,
  actor: ActorHandle,
  definition: MachineDefinition,
  clock: Clock,
): Iterable<ActorEvent> {
  if (actor.current && isOutdated(actor.current.record, definition)) yield { type: UPGRADE };
  if (!actor.current || Object.keys(actor.current.record.actor.deadlines).length === 0) return;
  // A new event does not overtake the deferred ones. A recall that fails ends the loop.
  for (
    let revision = 0;
    RECALL in (actor.current?.record.actor.deadlines ?? {}) && revision !== actor.current!.revision;
  ) {
    if (!isUserEvent(message) || hasOption(message, IS_OLDEST)) break;
    revision = actor.current!.revision;
    yield { type: DEADLINE, deadline: RECALL };
  }
  if (!actor.current) return;
  // A message must not reach an actor that is about to be deleted, since its result would be lost.
  const isWrite = isUserEvent(message) || /^object\.(?!delete)/.test(message.event.type);
  const deadline = isWrite && dueExpiry(actor.current.record, clock.now());
  if (deadline) yield { type: DEADLINE, deadline };
}

function decideOrDefer(
  message: ActorMessage,
  loaded: LoadedRecord | undefined,
  context: DecideContext,
): Decision {
  try {
    return decideMessage(message, loaded, context);
  } catch (error) {
    if (!isDeferral(error)) throw error;
    if (!isUserEvent(message))
      throw new Error('only an event of a client, an actor or a stream can be deferred');
    return decideDeferral(message, loaded!.record, error, context.nowMs);
  }
}

function decideMessage(
  message: ActorMessage,
  loaded: LoadedRecord | undefined,
  context: DecideContext,
): Decision {
  const { origin, event } = message;
  if (loaded && event.type === UPGRADE) {
    const step = upgradeStep(
      loaded.record,
      context.definition,
      context.nowMs,
      event.past as ActorRecord[] | undefined,
    );
    return decisionFromStep(loaded.record, step, message, context);
  }
  if (!loaded || loaded.record.actor.quarantine) return decideEvent(message, loaded, context);
  const { object, actor } = loaded.record;
  if (origin.type === 'timer' && origin.deadline === RECALL) return decideRecall(message, loaded, context);
  if (origin.type === 'timer' && isKernelTimer(origin.deadline)) {
    const { deadline } = origin;
    const isDue = actor.deadlines[deadline]! <= context.nowMs && !isClockAhead(actor.storedAt, context.nowMs);
    if (isDue)
      return { ...fire(deadline, message, loaded, context), object: undefined, value: { accepted: true } };
  }
  const isReplaceable = object.metadata.deletionTimestamp && context.definition.initialSpec;
  return isReplaceable && isUserEvent(message)
    ? decideWhileTerminating(message, loaded, context)
    : decideEvent(message, loaded, context);
}

function fire(id: string, message: ActorMessage, loaded: LoadedRecord, context: DecideContext): Decision {
  const { object, actor } = loaded.record;
  const { [id]: _fired, ...deadlines } = actor.deadlines;
  const rest = { ...loaded, record: { object, actor: { ...actor, deadlines } } };
  if (isExpiry(id)) {
    const deleted = withDeletionTimestamp(object, 0, context.nowMs);
    const write = {
      object: deleted,
      event: 'object.deleted',
      headers: { [HEADER.result]: 'configured' },
    } as const;
    return decideWrite(write, { ...message, event: { type: DELETE } }, rest, context);
  }
  const event = scheduledEvent(id, context.definition);
  const origin = { type: 'result', uid: object.metadata.uid } as const;
  const decision = event && decideEvent({ ...message, event, origin }, rest, context);
  if (decision?.record) return decision;
  return { ...noChange(), record: recommitted(rest.record, context.nowMs), object };
}

/** Only a cleanup state takes events. Any other event is retried by its sender, and creates the next actor. */
function decideWhileTerminating(
  message: ActorMessage,
  loaded: LoadedRecord,
  context: DecideContext,
): Decision {
  const { object, actor } = loaded.record;
  if (actor.isCleaningUp && !isFinalState(context.definition.machine.root, actor.value)) {
    const decision = decideEvent(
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

/** True for an event that has a reply and no transition in any state. */
export function isQuery(definition: MachineDefinition, event: AnyEventObject): boolean {
  const matches = (known: string) =>
    known === event.type || (/(^|\.)\*$/.test(known) && event.type.startsWith(known.slice(0, -1)));
  return declaresReply(definition, event) && !definition.machine.events.some(matches);
}

function declaresReply({ replies }: MachineDefinition, { type }: AnyEventObject): boolean {
  return replies !== undefined && Object.hasOwn(replies, type);
}

/** True if the sender of an event is answered with the object. */
export function wantsObject(definition: MachineDefinition, { event, options }: Request): boolean {
  if (options?.until) return false;
  if (options?.wants) return options.wants === 'object';
  return !options?.mustHandle || !declaresReply(definition, event);
}

/** The reply to an event that led to `record`; undefined if the sender gets the object. Errors: `TOO_LARGE`. */
export function replyTo(
  definition: MachineDefinition,
  { event, options }: Request,
  record: ActorRecord,
): Reply | undefined {
  if (wantsObject(definition, { event, options })) return undefined;
  if (options?.until) return { kind: 'Reply', value: ticketOf(record, options), isTicket: true };
  if (options?.wants === 'nothing' || !declaresReply(definition, event)) return { kind: 'Reply' };
  const state = {
    ...stateOf(record, definition),
    id: idOf(record.object),
    object: record.object,
    event: definition.decodeEvent(event),
  };
  // Only another actor gets the types of values back.
  const toJson = options?.wants ? taggedJson : plainJson;
  const given = { kind: 'Reply', value: definition.replies![event.type]!(state) } as const;
  const reply: Reply = isOrdinary(given) ? JSON.parse(JSON.stringify(given)) : toJson(given);
  if (!options?.wants || bytesOf(reply.value) <= MAX_REPLY_BYTES) return reply;
  throw new TroupeError('TOO_LARGE', `the reply to "${event.type}" exceeds ${MAX_REPLY_BYTES} bytes`);
}
