// One request to the public door, repeated while repeating can help: the same message with the same
// Troupe-Id, so that the cluster does it once however often it arrives. It never repeats what was refused.

import type { UserInfo } from '../../schemas/access/user.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { ACCESS_VERB } from '../access.ts';
import { answerOf, encode, HEADER } from '../envelope.ts';
import { checkPoint } from '../history.ts';
import type { ActorId } from '../identity.ts';
import type { Bus, Clock, Headers, Message, Random } from '../ports.ts';
import type { Subjects } from '../subjects.ts';
import { userHeader } from '../user-header.ts';
import { CLIENT_LIMITS } from './limits.ts';
import { question } from './question.ts';

export interface Requester {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly random: Random;
  readonly subjects: Subjects;
  readonly onBehalfOf?: UserInfo;
  readonly traceparent?: () => string | undefined;
  readonly requestTimeoutMs: number;
  readonly pendingWriteMs?: number;
  readonly onRepeat: (reason: TroupeError) => void;
  /** Told of whatever an answer warns of. */
  readonly onWarning: (warning: string) => void;
  /** Aborted when the client is closed. */
  readonly signal: AbortSignal;
}

export interface ApiRequest {
  readonly verb: string;
  readonly id: ActorId;
  readonly body?: unknown;
  readonly options?: object;
  /** @internal */
  readonly acceptsBatch?: boolean;
}

export interface ApiAnswer {
  readonly value: unknown;
  /** @internal The body instead of `value`, if it is a batch. */
  readonly batch?: Uint8Array;
  readonly headers: Headers;
  readonly warnings: readonly string[];
  /** True when an earlier attempt may already have been carried out. */
  readonly repeated: boolean;
}

const EMPTY = new Uint8Array(0);

/** The headers of a request: its id, and the options that are set. */
export function requestHeaders(
  requester: Requester,
  options: object | undefined,
  acceptsBatch = false,
): Headers {
  const { random, onBehalfOf } = requester;
  const headers: Record<string, string> = { [HEADER.id]: random.uuid(), [HEADER.from]: 'client' };
  if (onBehalfOf) headers[HEADER.user] = userHeader(onBehalfOf);
  const traceparent = requester.traceparent?.();
  if (traceparent) headers[HEADER.traceparent] = traceparent;
  if (acceptsBatch) headers[HEADER.batch] = '1';
  if (options) checkPoint(options);
  const text = options && JSON.stringify(options);
  if (text && text !== '{}') headers[HEADER.options] = text;
  return headers;
}

/** Errors: what the cluster answers; `UNAVAILABLE` or `TIMEOUT` when it did not within the bound. */
export async function ask(requester: Requester, request: ApiRequest): Promise<ApiAnswer> {
  const { bus, clock, random, subjects, requestTimeoutMs, signal } = requester;
  const subject = subjects.api(request.verb, request.id);
  const headers = requestHeaders(requester, request.options, request.acceptsBatch);
  const data = request.body === undefined ? EMPTY : encode(request.body);
  const startedAt = clock.monotonic();
  let endsAt = startedAt + requestTimeoutMs;
  const isRead = request.verb === 'get' || request.verb === 'list' || request.verb === ACCESS_VERB;
  let unsure = false;
  /** What the last attempt that was answered was told. */
  let told: TroupeError | undefined;
  for (let attempt = 0; ; attempt += 1) {
    if (signal.aborted) throw new TroupeError('UNAVAILABLE', 'the client is closed');
    const leftMs = endsAt - clock.monotonic();
    try {
      const timeoutMs = Math.max(1, Math.min(leftMs, CLIENT_LIMITS.attemptMs));
      const message = await question(subject, data, {
        bus,
        clock,
        timeoutMs,
        headers: isRead ? headers : patient(headers, timeoutMs),
        againMs: isRead ? CLIENT_LIMITS.readAgainMs : CLIENT_LIMITS.writeAgainMs,
        onAgain: () => {
          unsure = true;
        },
      });
      return answerIn(requester, message, unsure);
    } catch (error) {
      const mayPass = hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS');
      // One with causes is no full queue but a refusal, such as a disruption budget's.
      if (!mayPass || error.details.causes !== undefined) throw noteRepeated(error, unsure);
      unsure ||= error.code === 'TIMEOUT';
      if (error.code !== 'TIMEOUT') told = error;
      const isPending = !isRead && error.code === 'TIMEOUT';
      endsAt = startedAt + ((isPending && requester.pendingWriteMs) || requestTimeoutMs);
      const pauseMs = pauseAfter(attempt, random);
      if (clock.monotonic() + pauseMs >= endsAt) throw givenUp(error, told);
      requester.onRepeat(error);
      await clock.sleep(pauseMs, signal);
    }
  }
}

function answerIn(requester: Requester, message: Message, repeated: boolean): ApiAnswer {
  const { data, headers } = message;
  const isBatch = headers[HEADER.batch] !== undefined;
  const value = isBatch ? undefined : answerOf(message);
  const answer = { value, headers, warnings: warned(requester, message), repeated };
  return isBatch ? { ...answer, batch: data } : answer;
}

/** Says how long an answer is waited for, so that whoever cannot do it says so in time. */
function patient(headers: Headers, timeoutMs: number): Headers {
  return { ...headers, [HEADER.timeout]: String(Math.ceil(timeoutMs)) };
}

/** An attempt that was told why it may not be says more than a later one that heard nothing. */
function givenUp(last: TroupeError, told: TroupeError | undefined): TroupeError {
  if (last.code !== 'TIMEOUT' || told === undefined) return last;
  return new TroupeError('TIMEOUT', `${last.message}; before that: ${told.message}`, { cause: told });
}

function warned({ onWarning }: Requester, { headers }: Message): string[] {
  const text = headers[HEADER.warning];
  const warnings = text === undefined ? [] : (JSON.parse(text) as string[]);
  for (const warning of warnings) onWarning(warning);
  return warnings;
}

/** Grows with each failure; drawn from the upper half, so that many clients do not come at once. */
export function pauseAfter(attempt: number, random: Random): number {
  const { firstPauseMs, longestPauseMs } = CLIENT_LIMITS;
  const fullMs = Math.min(firstPauseMs * 2 ** attempt, longestPauseMs);
  return fullMs / 2 + random.next() * (fullMs / 2);
}

/** Marks a refusal that may be the echo of an earlier attempt that was carried out. */
function noteRepeated(error: unknown, unsure: boolean): unknown {
  if (!unsure || !(error instanceof TroupeError)) return error;
  return new TroupeError(error.code, error.message, {
    details: { ...error.details, repeated: true },
    cause: error,
  });
}
