// Sends an authorized event to its actor, and turns the outcome into a response before a proxy would give up on it.

import { isInternalMethod } from '../../actors/machines/index.ts';
import { askUntil } from '../../client/ask-until.ts';
import { confirmedError } from '../../client/confirm-error.ts';
import { combineSignals } from '../../client/signals.ts';
import { HEADER, isReply } from '../../messaging/envelope.ts';
import { keyOf } from '../../messaging/identity.ts';
import { appliedWithoutResult, wasApplied, wasFinal } from '../../messaging/outcome.ts';
import { summaryOf } from '../../messaging/telemetry/summary.ts';
import { publicResult } from '../../migrations/records/handler-results.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { HIDDEN, publicException, wantsExceptionAsReply } from './exceptions.ts';
import type { UncheckedEvent } from './options.ts';
import type { Services } from './parts.ts';
import { DEFAULT_WAIT_MS } from './requests.ts';
import { errorResponse, JsonResponse } from './responses.ts';
import { publicSnapshot, type Target } from './snapshots.ts';

/** An event can be deferred before its wait starts, so a request ends this long after the wait should have. */
const GRACE_MS = 2_000;
/** How long a page's event keeps its connection. Queries wait for this before the page knows them, so it is short. */
const PAGE_HOLD_MS = { handler: 500, other: 2_000 };

export interface Call {
  readonly verb: 'send' | 'ask';
  readonly event: UncheckedEvent;
  /** On the monotonic clock. */
  readonly arrivedAt: number;
  readonly caller?: string | undefined;
  readonly options: { requestId?: string; until?: string[]; withinMs?: number };
  /** Not in `options`: the page's stream may be at a replica of the last release, which refuses an unknown one. */
  readonly flags?: { isIdGenerated?: true; mustBePublic?: true; credentials?: string };
  /** The caller has asked not to wait for the state. */
  readonly isAsync: boolean;
}

/**
 * It never rejects. `hold` is called before an error is confirmed. It returns false if the request has got another
 * response, and otherwise keeps the request for this one.
 */
export async function outcomeOf(
  services: Services,
  target: Target,
  call: Call,
  signal: AbortSignal,
  hold = () => true,
): Promise<JsonResponse> {
  try {
    const named = { ...call, options: { ...call.options, ...call.flags, caller: call.caller } };
    return await services.counted(() =>
      (call.verb === 'ask' ? ask : send)(services, target, named, signal, hold),
    );
  } catch (error) {
    services.logFailure(error, summaryOf(target.definition.kind.kind, target.id, call.event.type));
    return errorResponse(error, {}, wasFinal(error) && call.options.requestId !== undefined);
  }
}

/** The outcome, or a `TIMEOUT` if there is none in time. */
export async function answerCaller(...args: Parameters<typeof outcomeOf>): Promise<JsonResponse> {
  const [, , { options }] = args;
  if (options.until && options.withinMs === undefined) return withDefaultWait(...args);
  const limitMs = Math.max((options.withinMs ?? 0) + GRACE_MS, DEFAULT_WAIT_MS);
  const outcome = await outcomeWithin(limitMs, ...args);
  return outcome ?? errorResponse(new TroupeError('TIMEOUT', ''));
}

/** The time for the body, for `authorize` and for a deferral counts too. A late event still has time to commit. */
async function withDefaultWait(
  ...[services, target, call, signal]: Parameters<typeof outcomeOf>
): Promise<JsonResponse> {
  const { clock } = services;
  const leftMs = Math.max(call.arrivedAt + DEFAULT_WAIT_MS - clock.monotonic(), GRACE_MS);
  const deadline = new AbortController();
  // An abort, unlike a timeout around the call, tells whether the event was applied.
  const timer = clock.after(leftMs, () => deadline.abort());
  const ending = combineSignals(signal, deadline.signal);
  const outcome = await outcomeOf(services, target, call, ending.signal);
  timer.cancel();
  ending.release();
  return outcome;
}

/** The outcome, or `pending` if the page should repeat the call in its stream. `queries` need no turn. */
export async function answerPage(...args: Parameters<typeof outcomeOf>): Promise<JsonResponse> {
  const [, { definition }, { event }] = args;
  const { functions } = definition.kind;
  const holdMs = PAGE_HOLD_MS[functions?.get(event.type) === 'handler' ? 'handler' : 'other'];
  const outcome = await outcomeWithin(holdMs, ...args);
  if (outcome && (outcome.status > 202 || (outcome.status === 200 && !functions))) return outcome;
  const queries = [...(functions ?? [])]
    .filter(([name, sort]) => sort === 'query' && !isInternalMethod(definition, name))
    .map(([name]) => name);
  return new JsonResponse({ ...(outcome?.body ?? { pending: true }), queries }, outcome?.status ?? 202);
}

/** Undefined after `ms`, unless an error is being confirmed. That withdraws its dead letter, so it must be sent. */
function outcomeWithin(
  ms: number,
  ...[services, target, call, signal]: Parameters<typeof outcomeOf>
): Promise<JsonResponse | undefined> {
  return new Promise((resolve, reject) => {
    let isAnswered = false;
    const timer = services.clock.after(ms, () => {
      isAnswered = true;
      resolve(undefined);
    });
    const hold = () => {
      timer.cancel();
      return !isAnswered;
    };
    void outcomeOf(services, target, call, signal, hold)
      .then(resolve, reject)
      .then(() => timer.cancel());
  });
}

async function send({ client }: Services, { id }: Target, { event, options }: Call): Promise<JsonResponse> {
  const { headers } = await client.raw.ask('send', id, { body: event, options, isMinimal: true });
  return new JsonResponse({ handled: headers[HEADER.result] !== 'unchanged' });
}

async function ask(
  { client, clock, inTime, closed, records, logFailure, settings }: Services,
  target: Target,
  { event, options, isAsync }: Call,
  signal: AbortSignal,
  hold: () => boolean,
): Promise<JsonResponse> {
  const wait = { ...options, ...(isAsync && { withinMs: 1 }), signal };
  const { functions } = target.definition.kind;
  const sort = functions?.get(event.type);
  const [isQuery, isCall] = [sort === 'query', sort === 'handler'];
  // A query calls no other actor. During a deploy, the actor can have a handler that this process does not know.
  const mayHide = functions && (!isQuery || settings.hideExceptions);
  const repliesWithException = mayHide && options.until && wantsExceptionAsReply(event);
  const body = repliesWithException ? { ...event, throws: true } : event;
  let answer: Awaited<ReturnType<typeof askUntil>>;
  try {
    answer = options.until
      ? await askUntil(client.raw.requester, target.id, body, wait, isCall, hold)
      : await client.raw.ask('ask', target.id, { body, options, isQuery, isCall });
  } catch (thrown) {
    const error = await confirmedError(client.raw.requester, target.id, thrown, hold() && !signal.aborted);
    const exception = repliesWithException && publicException(error, settings);
    if (exception) return new JsonResponse({ reply: { call: event.call, error: exception } });
    // The caller can continue the wait at another replica, as it can after a 503.
    if (closed.aborted && hasCode(error, 'TIMEOUT')) throw new TroupeError('TIMEOUT', 'the app is closed');
    if (isAsync && wasApplied(error)) return new JsonResponse({ applied: true }, 202);
    if (signal.aborted) return errorResponse(error);
    throw error;
  }
  const { value, headers } = answer;
  if (isReply(value) && value.isTicket) throw appliedWithoutResult('its first attempt had until');
  if (isReply(value))
    return new JsonResponse({
      reply: isCall ? publicResult(value.value, settings.hideExceptions, HIDDEN) : value.value,
    });
  try {
    const revision = Number(headers[HEADER.revision]);
    const read = records().withObject(keyOf(target.id), value as KubeObject, revision);
    const version = await inTime(read.then((stored) => records().upgradable(target, stored)));
    return new JsonResponse({ snapshot: publicSnapshot(target, version, clock.now()) });
  } catch (error) {
    // Any other status would say that the event was not applied.
    logFailure(error);
    throw appliedWithoutResult('its snapshot could not be read');
  }
}
