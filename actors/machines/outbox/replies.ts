// The replies of a user's actor to `ask`, and the outcome that a receiver stores for a message from an outbox. Pure.
import type { AnyEventObject } from 'xstate';
import { appliedWithoutResult, asFinal } from '../../../messaging/outcome.ts';
import { isReply, type Reply } from '../../../messaging/reply.ts';
import type { Stamp } from '../../../messaging/session.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { fromStatus, type Status, TroupeError } from '../../../schemas/errors.ts';
import type { ActorDefinition } from '../../resources/definition/definition.ts';
import type { ActorMessage, ActorReply } from '../../runtime/activation/mailbox.ts';
import type { DeliveryChange, SenderEntry } from '../../runtime/ledger/deliveries.ts';
import { type ActorRecord, presentRecord, stateOf } from '../../runtime/store/record.ts';
import type { LoadedRecord } from '../decisions/decide.ts';
import { bytesOf, type EventMessage } from '../record/stored-outbox.ts';

/** Kernel event: the sender has committed the outcome of its last message, so the receiver may forget it. */
export const RELEASE = 'kernel.outbox.release';

/** A reply to another actor is stored in the records of both. */
const MAX_REPLY_BYTES = 16 * 1024;

/** Checks the `replies` option of a kind. */
export function checkedReplies(
  replies: unknown,
  refuse: (text: string) => Error,
): ActorDefinition['replies'] {
  if (replies === undefined) return undefined;
  const isValid =
    typeof replies === 'object' && Object.values(replies ?? [0]).every((one) => typeof one === 'function');
  if (!isValid) throw refuse('replies must have a function for each event type');
  return replies as ActorDefinition['replies'];
}

type Request = Pick<ActorMessage, 'event' | 'options'>;

/** The options of a message from an outbox. */
export function deliveryOptions(
  { wants }: Pick<EventMessage, 'wants'>,
  isSenderDeleted?: true,
): ActorMessage['options'] {
  return { mustHandle: true, wants: wants ?? 'nothing', isSenderDeleted };
}

/** The stamp of a message from an outbox. */
export function deliveryStamp({ identity }: Pick<ActorMessage, 'identity'>): Stamp | undefined {
  return typeof identity === 'object' && identity.isFromOutbox ? identity : undefined;
}

/** True for an event that has a reply and no transition in any state. */
export function isQuery(definition: ActorDefinition, event: AnyEventObject): boolean {
  const matches = (known: string) =>
    known === event.type || (/(^|\.)\*$/.test(known) && event.type.startsWith(known.slice(0, -1)));
  return declaresReply(definition, event) && !definition.machine.events.some(matches);
}

function declaresReply({ replies }: ActorDefinition, { type }: AnyEventObject): boolean {
  return replies !== undefined && Object.hasOwn(replies, type);
}

/** True if the sender of an event is answered with the object. */
export function wantsObject(definition: ActorDefinition, { event, options }: Request): boolean {
  if (options?.wants) return options.wants === 'object';
  return !options?.mustHandle || !declaresReply(definition, event);
}

/** The reply to an event that led to `record`; undefined if the sender gets the object. Errors: `TOO_LARGE`. */
export function replyTo(
  definition: ActorDefinition,
  { event, options }: Request,
  record: ActorRecord,
): Reply | undefined {
  if (wantsObject(definition, { event, options })) return undefined;
  if (options?.wants === 'nothing' || !declaresReply(definition, event)) return { kind: 'Reply' };
  const state = {
    ...stateOf(record, definition),
    id: idOf(record.object),
    object: record.object,
    event: definition.decodeEvent(event),
  };
  const reply: Reply = JSON.parse(
    JSON.stringify({ kind: 'Reply', value: definition.replies![event.type]!(state) }),
  );
  if (!options?.wants || bytesOf(reply.value) <= MAX_REPLY_BYTES) return reply;
  throw new TroupeError('TOO_LARGE', `the reply to "${event.type}" exceeds ${MAX_REPLY_BYTES} bytes`);
}

/** What the commit of a message from an outbox adds to the outcome table. */
export function deliveryChange(
  { event, options }: Request,
  { session, sequence, since }: Stamp,
  { value, refusal }: { readonly value?: unknown; readonly refusal?: Status },
): DeliveryChange {
  if (event.type === RELEASE) return { release: [session, sequence, since] };
  if (refusal) return { delivery: [session, [-sequence, { refusal }]] };
  const isAsked = options?.wants === 'reply' && isReply(value);
  return { delivery: [session, isAsked ? [sequence, { value: value.value }] : [sequence]] };
}

/** The reply to a duplicate of a message from an outbox. A caller that wants the object gets the current one. */
export function repeatedDelivery(
  { options }: Request,
  [sequence, result]: SenderEntry,
  current: LoadedRecord | undefined,
): ActorReply {
  if (sequence < 0) {
    const refusal = result?.refusal && fromStatus(result.refusal);
    return { ok: false, error: asFinal(refusal ?? new TroupeError('CONFLICT', 'the event was refused')) };
  }
  if (options?.wants === 'object' && current)
    return { ok: true, value: presentRecord(current.record, current.revision) };
  if (options?.wants === 'nothing' || result) return { ok: true, value: { kind: 'Reply', ...result } };
  return { ok: false, error: appliedWithoutResult('its result is no longer retained') };
}
