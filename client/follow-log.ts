// Follows an actor's log with one waiting request at a time, so a slow follower makes nobody buffer for it.

import { checkedLogQuery, isSameLog, type LogQuery, type LogRange, logGone } from '../messaging/actor-log.ts';
import { decodeReply, encode, HEADER } from '../messaging/envelope.ts';
import { type ActorId, keyOf } from '../messaging/identity.ts';
import { HOLD_MS, PENDING } from '../messaging/state-wait.ts';
import { hasCode } from '../schemas/errors.ts';
import { refuse } from '../schemas/options.ts';
import { CLIENT_LIMITS } from './limits.ts';
import { clientBackoffMs, type Requester, requestHeaders } from './request.ts';
import { combineSignals, unlessAborted } from './signals.ts';

export interface FollowLogOptions extends Pick<LogQuery, 'after' | 'last' | 'uid'> {
  /** Ends the iteration. */
  readonly signal?: AbortSignal;
}

const WARN_AFTER_FAILURES = 10;

export async function* followLog(
  requester: Requester,
  id: ActorId,
  options: FollowLogOptions = {},
): AsyncGenerator<LogRange> {
  const { signal: given, ...start } = options ?? {};
  const { uid, ...first } = checkedLogQuery(
    options && typeof options === 'object' ? start : options,
    'followLog',
  );
  if (given !== undefined && typeof given?.addEventListener !== 'function')
    refuse('followLog.signal', 'must be an AbortSignal');
  const { signal, release } = combineSignals(requester.signal, given);
  try {
    let range = await (uid === undefined
      ? nextRange(requester, id, first, signal, true)
      : resumedRange(requester, id, { ...first, uid }, signal));
    for (let next: LogQuery | undefined; range; range = await nextRange(requester, id, next, signal)) {
      const hasNews = range.uid !== next?.uid || range.entries.length > 0;
      next = { uid: range.uid, after: range.entries.at(-1)?.position ?? range.last };
      if (hasNews) yield range;
    }
  } finally {
    release();
  }
}

/** A request with the UID is answered at once only if the log has changed, and one without it if the actor exists. */
async function resumedRange(
  requester: Requester,
  id: ActorId,
  { uid, ...start }: LogQuery & { readonly uid: string },
  signal: AbortSignal,
): Promise<LogRange | undefined> {
  const end = await nextRange(requester, id, { last: 0 }, signal);
  if (signal.aborted) return undefined;
  if (!end || !isSameLog(end.uid, uid)) throw logGone(id);
  if (end.uid === uid && end.last === (start.after ?? 0)) return end;
  return nextRange(requester, id, { ...start, uid }, signal);
}

async function nextRange(
  requester: Requester,
  id: ActorId,
  query: LogQuery,
  signal: AbortSignal,
  awaitsCreation = false,
): Promise<LogRange | undefined> {
  const { bus, clock, random, subjects } = requester;
  const timeoutMs = HOLD_MS + CLIENT_LIMITS.attemptMs;
  // Not retry(): a request that was held is repeated at once, and resets the back-off.
  for (let failures = 0; !signal.aborted; ) {
    try {
      const headers = requestHeaders(requester, undefined);
      const sent = bus.request(subjects.api('followlog', id), encode(query), { timeoutMs, headers });
      const reply = await unlessAborted(sent, signal);
      if (reply?.headers[HEADER.result] !== PENDING) return reply && (decodeReply(reply) as LogRange);
      if (!awaitsCreation) break;
      // All entries of a new actor are new.
      query = { after: query.after };
      failures = 0;
    } catch (error) {
      if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS')) throw error;
      requester.onRetry(error);
      if (++failures === WARN_AFTER_FAILURES)
        requester.onWarning(`cannot follow the log of "${keyOf(id)}"; retrying: ${error.message}`);
      await clock.sleep(clientBackoffMs(failures - 1, random), signal);
    }
  }
  return undefined;
}
