// The outcome of a handler's call, as the ledger stores it and as each sort of caller gets it. Pure.
//
// A result is the reply `{ output }`, a refusal is CONFLICT, and an exception is STEP_FAILED. A caller with `until`
// expects a ticket. If the call ends soon, the ticket has the result.
// Otherwise the ledger keeps the outcome under the ticket's name.

import type { Reply } from '../../../messaging/envelope.ts';
import { acceptedWithoutResult, appliedWithoutResult } from '../../../messaging/outcome.ts';
import type { WaitRequest, WaitTicket } from '../../../messaging/state-wait.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { ActorHandle, ActorMessage, ActorRecord, ActorReply, Completion } from '../../runtime/index.ts';
import type { DurableDefinition } from '../definition/definition.ts';
import { type CallEnd, RUNNING, type RunningCall, runningCallOf } from '../record/stored-call.ts';
import { bytesOf, MAX_REPLY_BYTES } from '../record/stored-outbox.ts';

type Request = Pick<ActorMessage, 'event' | 'options'>;

/** True if the sender of the message waits for the end of a handler or a mutation. */
export function awaitsHandler({ handlers }: DurableDefinition, { event, options }: Request): boolean {
  if (!options?.mustHandle || !handlers!.names.has(event.type)) return false;
  const isMutation = handlers!.mutations.has(event.type);
  if (options.until) return isMutation || ![options.until].flat().includes(RUNNING);
  return options.wants === undefined || options.wants === 'reply';
}

/**
 * Precedes the rebuilding of a reply from the record that a request has stored, which has no result yet. Errors:
 * `TIMEOUT`, unless 0.4.0 has started the call and the repeat wants its ticket.
 */
export function checkRebuiltReply(
  definition: DurableDefinition,
  request: Request,
  record: ActorRecord,
): void {
  if (!awaitsHandler(definition, request)) return;
  const { deferred, applied, visits } = record.actor;
  const wasSent = runningCallOf(record)?.from !== undefined || deferred?.some(({ id }) => id === applied);
  if (wasSent || !visits || !request.options!.until)
    throw appliedWithoutResult('its first attempt did not wait for the result');
}

export function failureOf(
  { name, message, fields, isRefusal, quotesOtherActor }: NonNullable<CallEnd['error']>,
  thrown?: ErrorOptions,
): TroupeError {
  if (isRefusal) return new TroupeError('CONFLICT', message, { details: { refused: true } });
  const details = { name, ...(fields && { fields }), ...(quotesOtherActor && { quotesOtherActor }) };
  return new TroupeError('STEP_FAILED', message, { ...thrown, details });
}

export function ticketReply(ticket: WaitTicket): Reply {
  return { kind: 'Reply', value: ticket, isTicket: true };
}

/** `issued` is the ticket with which a caller may be waiting. A large result is stored only once. */
export function completionsOf(running: RunningCall, end: CallEnd, issued?: WaitTicket): Completion[] {
  const { type, request, ticket } = running;
  const result = resultOf(running, end);
  const completions: Completion[] = [];
  if (request && ticket && 'value' in result) {
    const value = ticketReply(issued ?? { ...ticket, result: result.value.value });
    completions.push({ request, result: { value } });
  } else if (request) completions.push({ request, result });
  if (!issued) return completions;
  const isNameRetained = !request || (request.hasKey && !request.isKeyBrief) || undefined;
  return [...completions, { request: { id: '', type, name: nameOf(issued), isNameRetained }, result }];
}

export function completionsOfSend(running: RunningCall, end: CallEnd): Completion[] | undefined {
  const { type, sendId } = running;
  if (sendId === undefined) return undefined;
  const request = { id: '', type, name: nameOfSend(sendId), isNameRetained: true } as const;
  return [{ request, result: resultOf(running, end) }];
}

/** True if the `send` with this request ID runs or waits for its turn, and its outcome will be stored. */
export function isSendPending(record: ActorRecord | undefined, sendId: string): boolean {
  const running = runningCallOf(record);
  if (running?.sendId === sendId) return true;
  return !!record?.actor.deferred?.some(({ id, event }) => id === sendId && typeof event.call === 'string');
}

export function nameOfSend(sendId: string): string {
  return `send ${sendId}`;
}

export function resultOf(
  { type, call, request }: RunningCall,
  { output, error, letter, details: ofRun }: CallEnd,
  isForActor: boolean | undefined = request?.isFromOutbox,
): Completion['result'] {
  if (error) {
    const { code, message, details } = failureOf(error);
    return {
      error: new TroupeError(code, message, { details: { ...details, ...ofRun, ...(letter && { letter }) } }),
    };
  }
  const value = { call, output };
  if (!isForActor || bytesOf(value) <= MAX_REPLY_BYTES) return { value: { kind: 'Reply', value } };
  const text = `"${type}" was applied, but its result exceeds the ${MAX_REPLY_BYTES} bytes that an actor can get`;
  return { error: new TroupeError('TOO_LARGE', text, { details: { applied: true } }) };
}

/** An actor runs one call at a time, so each has its own visit. */
function nameOf({ uid, visits, sendId }: WaitTicket): string {
  return sendId ? nameOfSend(sendId) : `${uid} ${Object.entries(visits).sort()}`;
}

/** The outcome of the call that has this ticket, if the ledger has it for this handler. Errors: those of the store. */
export async function outcomeOfTicket(
  actor: ActorHandle,
  { ticket, event }: WaitRequest,
): Promise<ActorReply | undefined> {
  if (ticket.result) return { ok: true, value: { kind: 'Reply', value: ticket.result } };
  // A wait for the start of a call has no result.
  if (Object.hasOwn(ticket.visits, RUNNING)) return { ok: true, value: { kind: 'Reply', value: {} } };
  return actor.outcomeOf(nameOf(ticket), event.type);
}

/** The reply to a wait whose call has ended. `rebuild` finds a result that 0.4.0 has stored, by the event's `call`. */
export async function replyToCallWait(
  actor: ActorHandle,
  wait: WaitRequest,
  rebuild: () => Promise<ActorReply>,
): Promise<ActorReply> {
  const outcome = await outcomeOfTicket(actor, wait);
  if (outcome) return outcome;
  const rebuilt = await rebuild();
  return !rebuilt.ok || 'call' in wait.event ? rebuilt : lostResult();
}

export function lostResult(): ActorReply {
  return {
    ok: false,
    error: acceptedWithoutResult('its result is no longer retained, or an operator has ended it without one'),
  };
}

// COMPAT(0.11.0): its clients with `until` and `call` expect an exception as a reply, unless their event has `throws`.
export function withErrorAsResult(reply: ActorReply, event: object): ActorReply {
  const { call, throws } = event as { readonly call?: unknown; readonly throws?: unknown };
  if (reply.ok || typeof call !== 'string' || throws) return reply;
  const { code, message, details } = reply.error;
  if (code !== 'STEP_FAILED' || details.name === undefined) return reply;
  return { ok: true, value: { kind: 'Reply', value: { call, error: { name: details.name, message } } } };
}
