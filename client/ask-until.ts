// Sends an event, and waits until its actor reaches a state. The event is answered at its commit, so the wait does not
// hold up the client's later events to that actor. A handler that returns soon has its result in that answer.

import { callerHeader } from '../messaging/caller.ts';
import { asTroupeError, decodeReply, encode, HEADER, type Reply } from '../messaging/envelope.ts';
import type { ActorId } from '../messaging/identity.ts';
import {
  acceptedWithoutResult,
  appliedWithoutResult,
  isFinal,
  wasApplied,
  withoutFinal,
} from '../messaging/outcome.ts';
import { HOLD_MS, PENDING, type WaitRequest, type WaitTicket } from '../messaging/state-wait.ts';
import { eventJson } from '../schemas/custom/tagged-values.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import { confirmedError } from './confirm-error.ts';
import { CLIENT_LIMITS } from './limits.ts';
import {
  type ApiRequest,
  type ApiResponse,
  callApi,
  clientBackoffMs,
  type Requester,
  requestHeaders,
} from './request.ts';
import { combineSignals, unlessAborted } from './signals.ts';
import type { AskOptions } from './types.ts';

type Answer = Pick<ApiResponse, 'value' | 'headers'>;

/**
 * Resolves to the reply. Errors: those of `ask`, for the event; then `UNREACHABLE` or `TIMEOUT`, both with
 * `details.applied`.
 */
export async function askUntil(
  requester: Requester,
  id: ActorId,
  event: WaitRequest['event'],
  { withinMs = CLIENT_LIMITS.untilMs, signal, ...options }: AskOptions,
  isCall = false,
  isAwaited = () => true,
): Promise<Answer> {
  if (typeof withinMs !== 'number' || !(withinMs > 0))
    throw new TroupeError('BAD_REQUEST', 'withinMs: must be a positive number of milliseconds');
  signal?.throwIfAborted();
  // The caller may change the event meanwhile.
  const copy = eventJson(event ?? null);
  const ending = combineSignals(requester.signal, signal);
  try {
    const request = { verb: 'ask', id, body: copy, options, isCall };
    const ticket = await sendEvent({ ...requester, signal: ending.signal }, request, withinMs);
    if (ticket.result) return { value: { kind: 'Reply', value: ticket.result } satisfies Reply, headers: {} };
    return await waitFor(
      requester,
      id,
      { ticket: isCall ? { ...ticket, confirms: true } : ticket, event: copy },
      { withinMs, caller: options.caller },
      ending.signal,
    );
  } catch (error) {
    throw await confirmedError(requester, id, error, isAwaited());
  } finally {
    ending.release();
  }
}

/** An event that its actor defers is repeated for `withinMs`, in place of the client's timeout. */
async function sendEvent(requester: Requester, request: ApiRequest, withinMs: number): Promise<WaitTicket> {
  const { clock, signal } = requester;
  const endsAt = clock.monotonic() + withinMs;
  // A handler's call also waits behind the earlier calls of this client.
  const isDeferred = (error: unknown) =>
    hasCode(error, 'TOO_MANY_REQUESTS') &&
    (error.details.deferred ?? (request.isCall && error.details.parked)) === true;
  const onRetry = (error: TroupeError) => {
    if (isDeferred(error) && clock.monotonic() >= endsAt) throw error;
    requester.onRetry(error);
  };
  // Not retry(): each call has its own back-off, and the actor holds each attempt.
  for (;;) {
    try {
      const asked = callApi({ ...requester, onRetry }, request);
      asked.catch(() => {});
      const reply = await unlessAborted(asked, signal);
      if (!reply)
        throw new TroupeError(
          'TIMEOUT',
          `the request to "${request.id.name}" was aborted, and may be applied`,
        );
      const ticket = (reply.value as Reply).value as WaitTicket | undefined;
      if (ticket?.visits) return ticket;
      throw appliedWithoutResult('its first attempt had no until, or the service runs a Troupe without it');
    } catch (error) {
      if (!isDeferred(error) || clock.monotonic() >= endsAt) throw error;
    }
  }
}

async function waitFor(
  requester: Requester,
  id: ActorId,
  wait: WaitRequest,
  { withinMs, caller }: { withinMs: number; caller: string | undefined },
  signal: AbortSignal,
): Promise<Answer> {
  const { bus, clock, random, subjects } = requester;
  const data = encode(wait);
  const endsAt = clock.monotonic() + withinMs - (wait.ticket.heldMs ?? 0);
  let last = '';
  let routes = requester.onBehalfOf || caller ? undefined : requester.routes;
  // Not retry(): a request that the actor has held is repeated at once, and resets the back-off.
  for (let failures = 0; !signal.aborted && clock.monotonic() < endsAt; ) {
    const timeoutMs = Math.ceil(Math.min(HOLD_MS + CLIENT_LIMITS.attemptMs, endsAt - clock.monotonic()));
    try {
      const headers = requestHeaders(requester, undefined);
      if (caller) headers[HEADER.caller] = callerHeader(caller);
      const via = routes && !headers[HEADER.traceparent] ? routes.busForWait(id, wait) : bus;
      routes = undefined;
      const sent = via.request(subjects.api('wait', id), data, { timeoutMs, headers });
      const reply = await unlessAborted(sent, signal);
      if (!reply) break;
      const value = decodeReply(reply);
      if (reply.headers[HEADER.result] !== PENDING) return { value, headers: reply.headers };
      last = `; it was last in ${JSON.stringify((value as Reply).value)}`;
      failures = 0;
    } catch (error) {
      if (isFinal(error)) throw withoutFinal(error as TroupeError);
      if (hasCode(error, 'UNREACHABLE') || wasApplied(error)) throw error;
      const { code, message } = asTroupeError(error);
      if (!['UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS', 'NO_HOST'].includes(code))
        throw appliedWithoutResult(`the wait for its state failed: ${message}`);
      if (code !== 'TIMEOUT') last = `; ${message}`;
      const leftMs = Math.max(0, endsAt - clock.monotonic());
      await clock.sleep(Math.min(clientBackoffMs(failures++, random), leftMs), signal);
    }
  }
  const states = Object.keys(wait.ticket.visits).map((path) => JSON.stringify(path));
  const when = signal.aborted ? 'before the wait was aborted' : `within ${withinMs} ms`;
  throw (wait.ticket.confirms ? acceptedWithoutResult : appliedWithoutResult)(
    `"${id.name}" did not reach ${states.join(' or ')} ${when}${last}`,
  );
}
