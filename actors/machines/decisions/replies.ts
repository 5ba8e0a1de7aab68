// The reply to an event of a user's actor: its object, a declared reply, or the ticket of an `until`.

import type { AnyEventObject } from 'xstate';
import type { Reply } from '../../../messaging/envelope.ts';
import type { WaitRequest, WaitTicket } from '../../../messaging/state-wait.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { plainJson, reportLostValue, taggedJson } from '../../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { isOrdinary } from '../../../schemas/json.ts';
import {
  type ActorMessage,
  type ActorRecord,
  type Decision,
  digestOfJson,
  hasKey,
} from '../../runtime/index.ts';
import type { DurableDefinition } from '../definition/definition.ts';
import type { CallNote } from '../definition/outbox-protocol.ts';
import { reportError } from '../effects/user-code.ts';
import { bytesOf, MAX_REPLY_BYTES } from '../record/stored-outbox.ts';
import { ticketOf } from '../visits/visits.ts';
import { describes } from '../xstate/charts.ts';
import { asCaller } from '../xstate/step-caller.ts';
import { atStepTime } from '../xstate/step-time.ts';
import type { DurableTurn } from './turn.ts';

/** A ticket is stored in the receipt of its request. */
const MAX_TICKET_EVENT_BYTES = 8 * 1024;

type Request = Pick<ActorMessage, 'event' | 'options'> & Partial<Pick<ActorMessage, 'origin'>>;

export function withReply(decision: Decision, turn: DurableTurn): Decision {
  const { definition, message, before, nowMs } = turn;
  if (decision.isPending || decision.outcome) return decision;
  // An invocation needs no object, which would end a group commit.
  if (message.origin.type === 'report' && !definition.handlers) return { ...decision, object: undefined };
  const after = decision.record ?? before;
  const report = (error: unknown, name: string) => reportError(turn, error, { type: 'query', name });
  const value =
    after &&
    (definition.handlers
      ? atStepTime(nowMs, () => replyTo(definition, message, after, report))
      : replyTo(definition, message, after, report));
  return value ? { ...decision, object: undefined, value } : decision;
}

/** True for an event that has a reply and no transition in any state. */
export function isQuery(definition: DurableDefinition, event: AnyEventObject): boolean {
  return (
    declaresReply(definition, event) && !definition.machine.events.some((one) => describes(one, event.type))
  );
}

/**
 * True for a query whose outcome need not be stored although it may be repeated. An outbox stores the reply itself, and
 * a query of `defineHandlers` ignores a request ID. With `isRetry`, the client's next event may wait for the outcome.
 */
export function isReadOnly(definition: DurableDefinition, { origin, event }: ActorMessage): boolean {
  if (origin.type === 'outbox') return isQuery(definition, event);
  if (definition.kind.functions?.get(event.type) !== 'query' || !hasKey(origin)) return false;
  return typeof origin.identity !== 'object' || !origin.identity.isRetry;
}

/** A new note for a call to this kind, which may be only a name or a schema. */
export function noteOfCall(receiver: unknown, type: string): CallNote {
  const definition = Object(receiver) as DurableDefinition;
  const functions = definition.kind?.functions;
  return (functions ? functions.get(type) === 'query' : isQuery(definition, { type }))
    ? { isQuery: true }
    : {};
}

function declaresReply({ replies }: DurableDefinition, { type }: AnyEventObject): boolean {
  return replies !== undefined && Object.hasOwn(replies, type);
}

/** True if the sender of an event is answered with the object. */
export function wantsObject(definition: DurableDefinition, { event, options }: Request): boolean {
  if (options?.until) return false;
  if (options?.wants) return options.wants === 'object';
  return !options?.mustHandle || !declaresReply(definition, event);
}

function appliedEvent(
  definition: DurableDefinition,
  { event, options }: Request,
): Pick<WaitTicket, 'body' | 'event' | 'isIdGenerated'> {
  const isKept = declaresReply(definition, event) && bytesOf(event) <= MAX_TICKET_EVENT_BYTES;
  const isIdGenerated = options?.isIdGenerated === true;
  return { body: digestOfJson(event), ...(isKept && { event }), ...(isIdGenerated && { isIdGenerated }) };
}

/**
 * The reply to a wait that `record` has ended; undefined if the caller gets the object. Errors: `INVALID` if the reply
 * needs the event that was applied, and the wait has another.
 */
export function replyToWait(
  definition: DurableDefinition,
  wait: WaitRequest,
  record: ActorRecord,
  caller: string | undefined,
): Reply | undefined {
  const { body, event } = wait.ticket;
  if (body && !event && declaresReply(definition, wait.event) && body !== digestOfJson(wait.event))
    throw new TroupeError('INVALID', 'this request ID was used with another body; repeat it with the first');
  return replyTo(definition, { event: event ?? wait.event, options: { mustHandle: true, caller } }, record);
}

/** The reply to an event that led to `record`; undefined if the sender gets the object. Errors: `TOO_LARGE`. */
export function replyTo(
  definition: DurableDefinition,
  { event, options, origin }: Request,
  record: ActorRecord,
  report?: (error: unknown, method: string) => void,
): Reply | undefined {
  if (wantsObject(definition, { event, options })) return undefined;
  if (options?.until) {
    const applied = origin && hasKey(origin) && appliedEvent(definition, { event, options });
    return { kind: 'Reply', value: { ...ticketOf(record, options), ...applied }, isTicket: true };
  }
  if (options?.wants === 'nothing' || !declaresReply(definition, event)) return { kind: 'Reply' };
  const state = {
    ...definition.layout.stateOf(record),
    id: idOf(record.object),
    object: record.object,
    event: definition.decodeEvent(event),
    // A query of `defineHandlers` converts its result itself.
    ...(definition.handlers && { report }),
  };
  // Only another actor gets the types of values back.
  const toJson = options?.wants ? taggedJson : plainJson;
  const compute = definition.replies![event.type]!;
  const value = options?.caller ? asCaller(options.caller, () => compute(state)) : compute(state);
  const given = { kind: 'Reply', value } as const;
  const reply: Reply = isOrdinary(given) ? JSON.parse(JSON.stringify(given)) : toJson(given);
  if (!definition.handlers) reportLostValue(value, event.type, report);
  if (!options?.wants || bytesOf(reply.value) <= MAX_REPLY_BYTES) return reply;
  throw new TroupeError('TOO_LARGE', `the reply to "${event.type}" exceeds ${MAX_REPLY_BYTES} bytes`);
}
