// Sends one request to the NATS API, and retries it after transient errors. A write is numbered (messaging/session.ts)
// or has the caller's own ID, so the cluster applies it once however often it arrives. A rejected request is not
// retried.

import { ACCESS_VERB } from '../messaging/access.ts';
import { callerHeader } from '../messaging/caller.ts';
import { CONFIRMS_ERROR, decodeReply, encode, HEADER, MINIMAL_REPLY } from '../messaging/envelope.ts';
import { checkPoint } from '../messaging/history.ts';
import { type ActorId, keyOf } from '../messaging/identity.ts';
import { staleStampRevision, wasApplied } from '../messaging/outcome.ts';
import type { Bus, Clock, Headers, Message, Random } from '../messaging/ports.ts';
import { RetryBudget } from '../messaging/retry-budget.ts';
import type { Session } from '../messaging/session.ts';
import { ABORTED } from '../messaging/shared-abort.ts';
import type { Subjects } from '../messaging/subjects.ts';
import { userHeader } from '../messaging/user-header.ts';
import { checkEncodable, isMutation } from '../messaging/verb-options.ts';
import type { UserInfo } from '../schemas/access/user.ts';
import { backOff } from '../schemas/back-off.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import type { KubeObject } from '../schemas/object.ts';
import { withCallerStack } from './caller-error.ts';
import { type DirectRoutes, isRoutable } from './direct-routes.ts';
import { type HedgeOptions, hedgedRequest } from './hedged-request.ts';
import { CLIENT_LIMITS } from './limits.ts';
import { awaitingReload, reloadChecks } from './reloads.ts';
import { adjustWidth, inSendOrder, isHeldBack, type Turn } from './send-order.ts';
import { combineSignals } from './signals.ts';
import { WriteAttempts } from './write-attempts.ts';

/** The sessions of clients that lack the permission to confirm an error. Actors then do that for them. */
export const mayNotConfirm = new WeakSet<object>();

export interface Requester {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly random: Random;
  readonly subjects: Subjects;
  readonly session: Session;
  readonly routes?: DirectRoutes;
  readonly onBehalfOf?: UserInfo;
  readonly sender?: string;
  readonly traceparent?: () => string | undefined;
  readonly requestTimeoutMs: number;
  readonly pendingWriteMs?: number;
  readonly onRetry: (reason: TroupeError) => void;
  /** Called for each warning in a reply. */
  readonly onWarning: (warning: string) => void;
  /** Aborted when the client is closed. */
  readonly signal: AbortSignal;
}

export interface ApiRequest {
  readonly verb: string;
  readonly id: ActorId;
  readonly body?: unknown;
  /** @internal The body in JSON. `body` then needs only the object's name. */
  readonly json?: Uint8Array;
  readonly options?: object;
  /** @internal A text is the value of the header (batch-form.ts). */
  readonly acceptsBatch?: boolean | string;
  /** For an event: the reply needs no body, so the event can share a commit with later ones. */
  readonly isMinimal?: boolean;
  /** @internal For an event that only reads: it does not wait for earlier ones, and no request ID is stored for it. */
  readonly isQuery?: boolean;
  /** @internal For a handler's call: later events do not wait for its reply. Pass its error to `confirmedError`. */
  readonly isCall?: boolean;
}

export interface ApiResponse {
  readonly value: unknown;
  /** @internal The body instead of `value`, if it is a batch. */
  readonly batch?: Uint8Array;
  readonly headers: Headers;
  readonly warnings: readonly string[];
  /** True if the request was sent more than once. */
  readonly repeated: boolean;
}

const EMPTY = new Uint8Array(0);

/** Builds the headers of a request, including its ID and any options. */
export function requestHeaders(
  requester: Requester,
  options: object | undefined,
  acceptsBatch: boolean | string = false,
): Record<string, string> {
  const { random, onBehalfOf, sender = 'client' } = requester;
  const headers: Record<string, string> = { [HEADER.id]: random.uuid(), [HEADER.from]: sender };
  if (onBehalfOf) headers[HEADER.user] = userHeader(onBehalfOf);
  const traceparent = requester.traceparent?.();
  if (traceparent) headers[HEADER.traceparent] = traceparent;
  if (acceptsBatch) headers[HEADER.batch] = acceptsBatch === true ? '1' : acceptsBatch;
  if (options) checkEncodable(options);
  if (options && ('asOf' in options || 'since' in options)) checkPoint(options);
  const text = options && JSON.stringify(options);
  if (text && text !== '{}') headers[HEADER.options] = text;
  return headers;
}

/**
 * Errors: the error that the cluster returns; `UNAVAILABLE` if the request was not applied in time; `TIMEOUT` if the
 * outcome is unknown.
 */
export function callApi(requester: Requester, request: ApiRequest): Promise<ApiResponse> {
  if (request.isQuery)
    return sendRequest(requester, { ...request, options: { ...request.options, requestId: undefined } });
  const isEvent = request.verb === 'send' || request.verb === 'ask';
  return isEvent ? sendEvent(requester, request) : sendRequest(requester, request);
}

/** The event is encoded at once, since the caller may change it while it waits for its turn. */
async function sendEvent(requester: Requester, request: ApiRequest): Promise<ApiResponse> {
  const data = encode(request.body);
  const traceparent = requester.traceparent?.();
  const isDirect = !traceparent && !requester.onBehalfOf && isRoutable(request, data);
  const traced = {
    ...requester,
    traceparent: () => traceparent,
    routes: isDirect ? requester.routes : undefined,
  };
  const send = (turn: Turn) => sendRequest(traced, request, turn, data);
  return inSendOrder(requester.session, keyOf(request.id), send, request.isCall);
}

async function sendRequest(
  requester: Requester,
  request: ApiRequest,
  turn?: Turn,
  encoded?: Uint8Array,
): Promise<ApiResponse> {
  const { bus, subjects, session } = requester;
  const { verb, id, body } = request;
  const { requestId, isIdGenerated, mustBePublic, credentials, ...options } = (request.options ??
    {}) as Record<string, unknown>;
  // Any other verb refuses the option.
  const caller = verb === 'send' || verb === 'ask' ? options.caller : undefined;
  if (caller !== undefined) options.caller = undefined;
  const subject = subjects.api(verb, id);
  const headers = requestHeaders(requester, options, request.acceptsBatch);
  const uniqueId = headers[HEADER.id]!;
  if (requestId !== undefined) headers[HEADER.id] = checkedId(requestId);
  if (isIdGenerated) headers[HEADER.generatedId] = '1';
  if (mustBePublic) headers[HEADER.public] = '1';
  if (credentials) headers[HEADER.credentials] = String(credentials);
  if (caller !== undefined) headers[HEADER.caller] = callerHeader(caller);
  const confirms = request.isCall && !mayNotConfirm.has(session);
  if (request.isMinimal) headers[HEADER.prefer] = MINIMAL_REPLY;
  else if (confirms) headers[HEADER.prefer] = CONFIRMS_ERROR;
  const data = encoded ?? request.json ?? (body === undefined ? EMPTY : encode(body));
  const isReloading = reloadChecks.get(bus);
  if (!isMutation(verb, body, options)) {
    const via = isReloading ? awaitingReload(bus, isReloading) : bus;
    const read: Send = (timeoutMs, waitMs) => {
      const timed = isRead(verb) ? headers : withTimeoutHeader(headers, timeoutMs);
      return via.request(subject, data, { timeoutMs: waitMs, headers: timed });
    };
    return sendWithRetries(requester, request, subject, read);
  }
  const name = id.name || ((body as Partial<KubeObject> | undefined)?.metadata?.name ?? '');
  // An idempotency key expires by the host's clock, so a write that has one also gets a sequence number.
  const attempts = new WriteAttempts(requester, session.begin(name, uniqueId), requestId !== undefined, turn);
  let next = (turn && requester.routes?.busFor(request, confirms)) || bus;
  const send: Send = (timeoutMs, waitMs) => {
    const via = isReloading ? awaitingReload(next, isReloading) : next;
    next = bus;
    return attempts.send(via, subject, data, withTimeoutHeader(headers, timeoutMs), waitMs);
  };
  try {
    return await sendWithRetries(requester, request, subject, send, attempts);
  } catch (error) {
    throw attempts.toCallerError(error);
  } finally {
    attempts.end();
  }
}

/** Sends one copy, which the host should answer within `timeoutMs`, and waits `waitMs` for its reply. */
type Send = (timeoutMs: number, waitMs: number) => Promise<Message>;

/** A client has a budget from its first late request on. */
const budgets = new WeakMap<Session, RetryBudget>();

function takeCopy({ session, clock }: Requester): boolean {
  if (!budgets.has(session)) budgets.set(session, new RetryBudget(clock));
  return budgets.get(session)!.take();
}

function isRead(verb: string): boolean {
  return verb === 'get' || verb === 'list' || verb === 'readlog' || verb === ACCESS_VERB;
}

async function sendWithRetries(
  requester: Requester,
  { verb, id }: ApiRequest,
  subject: string,
  send: Send,
  attempts?: WriteAttempts,
): Promise<ApiResponse> {
  const { bus, clock, session, requestTimeoutMs, signal } = requester;
  const turn = attempts?.turn?.isPipelined ? attempts.turn : undefined;
  const mayCopy = () => !(turn && isHeldBack(turn)) && takeCopy(requester);
  // Events have no actor that could detect a duplicate, and their revisions come from another bucket.
  const isEvent = id.plural === 'events';
  const isSentOnce = isEvent && attempts !== undefined;
  const hedgeMs = isSentOnce ? Infinity : hedgeMsOf(verb);
  let startedAt = clock.monotonic();
  let endsAt = startedAt + requestTimeoutMs;
  let sent = 0;
  let progress = 0;
  let longestMs: number = CLIENT_LIMITS.attemptMs;
  /** The last error that was not a timeout. */
  let lastError: TroupeError | undefined;
  const sendCopy = (timeoutMs: number, waitMs = timeoutMs) => {
    sent += 1;
    return send(timeoutMs, waitMs);
  };
  // Not retry(): each error moves the deadline, and a stale stamp is retried without a delay.
  for (let attempt = 0; ; attempt += 1) {
    if (signal.aborted) throw new TroupeError('UNAVAILABLE', 'the client is closed');
    const leftMs = endsAt - clock.monotonic();
    const attemptMs = Math.max(1, isSentOnce ? leftMs : Math.min(leftMs, longestMs));
    const after = turn?.predecessor();
    try {
      if (turn && isHeldBack(turn)) {
        await untilAdmitted(requester, turn, leftMs);
        continue;
      }
      const timing = { clock, mayCopy, turn, timeoutMs: attemptMs, hedgeMs };
      const localMs = startedAt + (requester.pendingWriteMs ?? requestTimeoutMs) - clock.monotonic();
      const pending = bus.isLocal?.(subject)
        ? sendLocally(sendCopy, timing, localMs)
        : hedgedRequest(sendCopy, timing);
      const reply = parseReply(requester, await pending, sent > 1);
      budgets.get(session)?.replied();
      if (!isEvent) noteRevision(session, reply);
      return reply;
    } catch (error) {
      if (attempts?.isUnresolvable || wasApplied(error)) throw error;
      if (attempts && staleStampRevision(error) !== undefined && clock.monotonic() < endsAt) continue;
      if (!isTransient(error) || (isSentOnce && error.code === 'TIMEOUT')) throw withCallerStack(error);
      if (attempts?.turn) adjustWidth(attempts.turn, error);
      if (progressIn(error) > progress) startedAt = clock.monotonic();
      progress = Math.max(progress, progressIn(error));
      if (error.code !== 'TIMEOUT') lastError = error;
      // A repeated write gets its stored outcome at once, but a repeated read takes as long again.
      else if (isRead(verb)) longestMs *= 2;
      // A copy can expire behind an earlier one that is still being admitted.
      const isBehind = error.details.expired === true && attempts?.mayBeApplied === true;
      const isPending = !isRead(verb) && (error.code === 'TIMEOUT' || isBehind);
      endsAt = startedAt + ((isPending && requester.pendingWriteMs) || requestTimeoutMs);
      const isUnblocked = error.details.parked === true && turn?.predecessor() !== after;
      const pauseMs = isUnblocked ? 0 : pauseAfter(error, attempt, startedAt, requester);
      // A last copy that has no time for a reply would turn "not applied" into "unknown".
      const replyMs = attempts && !isPending ? Math.min(CLIENT_LIMITS.replyMs, requestTimeoutMs / 4) : 0;
      if (clock.monotonic() + pauseMs + replyMs >= endsAt)
        throw withCallerStack(finalError(error, lastError));
      requester.onRetry(error);
      await pause(requester, pauseMs, isOverload(error) ? undefined : turn);
    }
  }
}

/** A second copy of `retry` would redeliver messages that no reply counts. */
function hedgeMsOf(verb: string): number {
  if (isRead(verb)) return CLIENT_LIMITS.readHedgeMs;
  return verb === 'retry' ? Infinity : CLIENT_LIMITS.writeHedgeMs;
}

function noteRevision(session: Session, { value, headers }: ApiResponse): void {
  const object = value as Partial<KubeObject> | undefined;
  const revision = Number(headers[HEADER.batch] ?? object?.metadata?.resourceVersion);
  if (revision > session.revision) session.revision = revision;
}

/** An error with causes is a rejection, such as by a disruption budget, and not a full queue. */
function isTransient(error: unknown): error is TroupeError {
  return hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS') && error.details.causes === undefined;
}

/** A request inside this process cannot be lost, so it is not hedged, and gets all the time that is left. */
function sendLocally(send: Send, timing: HedgeOptions, leftMs: number): Promise<Message> {
  const { timeoutMs, turn } = timing;
  if (turn?.predecessor() === undefined) return send(timeoutMs, Math.max(timeoutMs, leftMs));
  return hedgedRequest((ms) => send(ms, Math.max(ms, leftMs)), { ...timing, hedgeMs: Infinity });
}

/** Takes the place of an attempt that the actor would park, and fails as that would. */
async function untilAdmitted({ clock, signal }: Requester, turn: Turn, leftMs: number): Promise<void> {
  const admitted = new AbortController();
  const ending = combineSignals(signal, admitted.signal);
  turn.onAdmitted = () => admitted.abort(ABORTED);
  await clock.sleep(Math.min(CLIENT_LIMITS.attemptMs, leftMs - CLIENT_LIMITS.replyMs), ending.signal);
  ending.release();
  turn.onAdmitted = undefined;
  if (signal.aborted || !isHeldBack(turn)) return;
  const text = `an earlier event of this client is waiting: ${turn.line.narrowed!.refusal.message}`;
  throw new TroupeError('TOO_MANY_REQUESTS', text, { details: { parked: true } });
}

/** An event's pause ends with its predecessor. Otherwise the pauses would add up, since each holds up the rest. */
function pause({ clock, signal }: Requester, pauseMs: number, turn: Turn | undefined): Promise<void> {
  if (turn?.predecessor() === undefined) return clock.sleep(pauseMs, signal);
  const predecessorEnded = new AbortController();
  const ending = combineSignals(signal, predecessorEnded.signal);
  turn.onPredecessorEnd = () => predecessorEnded.abort(ABORTED);
  return clock.sleep(pauseMs, ending.signal).then(ending.release);
}

/** How far the work has come for which the host waits. A client's timeout starts again whenever that has grown. */
export function progressIn({ details }: TroupeError): number {
  return Number(details.progress) || 0;
}

/** An overloaded host names a pause of more than a second. */
function isOverload({ details }: TroupeError): boolean {
  return (details.retryAfterSeconds ?? 1) > 1;
}

/** The pause that an overloaded host has named is shortened to leave time for several attempts. */
function pauseAfter(error: TroupeError, attempt: number, startedAt: number, requester: Requester): number {
  const { bus, clock, random, requestTimeoutMs } = requester;
  const reachedNoHost = error.details.noResponders === true || bus.status !== 'connected';
  const outageMs = reachedNoHost ? clock.monotonic() - startedAt : Infinity;
  const longestMs = Math.max(CLIENT_LIMITS.firstPauseMs, outageMs * CLIENT_LIMITS.outagePauseShare);
  const backoffMs = clientBackoffMs(attempt, random, longestMs);
  if (!isOverload(error)) return backoffMs;
  const namedMs = Math.min(error.details.retryAfterSeconds! * 1_000, requestTimeoutMs / 4);
  return Math.max(backoffMs, namedMs * (1 - random.next() / 2));
}

function checkedId(id: unknown): string {
  if (typeof id === 'string' && /^[!-~]{1,200}$/.test(id)) return id;
  throw new TroupeError(
    'BAD_REQUEST',
    'requestId: must be 1 to 200 printable ASCII characters without spaces',
  );
}

function parseReply(requester: Requester, message: Message, repeated: boolean): ApiResponse {
  const { data, headers } = message;
  const isBatch = headers[HEADER.batch] !== undefined;
  const value = isBatch ? undefined : decodeReply(message);
  const reply = { value, headers, warnings: reportWarnings(requester, message), repeated };
  return isBatch ? Object.assign(reply, { batch: data }) : reply;
}

/** Adds the client's timeout, so that a host that cannot complete the request replies with an error in time. */
function withTimeoutHeader(headers: Headers, timeoutMs: number): Record<string, string> {
  const copy: Record<string, string> = Object.assign({}, headers);
  copy[HEADER.timeout] = String(Math.ceil(timeoutMs));
  return copy;
}

/** The final error. After a timeout it includes the last explicit error, which is more informative. */
function finalError(last: TroupeError, lastError: TroupeError | undefined): TroupeError {
  if (last.code !== 'TIMEOUT' || lastError === undefined) return last;
  return new TroupeError('TIMEOUT', `${last.message}; before that: ${lastError.message}`, {
    cause: lastError,
  });
}

export function reportWarnings({ onWarning }: Requester, { headers }: Message): string[] {
  const text = headers[HEADER.warning];
  const warnings = text === undefined ? [] : (JSON.parse(text) as string[]);
  for (const warning of warnings) onWarning(warning);
  return warnings;
}

/**
 * Exponential backoff with jitter: a random delay in the upper half of the range, so that clients do not retry
 * together.
 */
export function clientBackoffMs(attempt: number, random: Random, atMostMs = Infinity): number {
  const { firstPauseMs, longestPauseMs } = CLIENT_LIMITS;
  const fullMs = backOff(attempt, firstPauseMs, Math.min(longestPauseMs, atMostMs));
  return fullMs / 2 + random.next() * (fullMs / 2);
}
