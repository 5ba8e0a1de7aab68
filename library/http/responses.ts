// Builds the handler's responses. An error shows its message only if that was written for the sender of the event.
import { ERRORS, type ErrorCode, TroupeError } from '../../schemas/errors.ts';

export const HEADERS = { 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' } as const;

/** A complete response. It becomes a `Response` only if needed, since that one's stream costs more than an event. */
export class JsonResponse {
  readonly body: object;
  readonly text: string;
  readonly status: number;
  readonly headers: Record<string, string>;

  constructor(body: object, status = 200, headers: Record<string, string> = {}) {
    this.body = body;
    this.text = JSON.stringify(body);
    this.status = status;
    this.headers = { 'content-type': 'application/json', ...HEADERS, ...headers };
  }
}

export type AnyResponse = Response | JsonResponse;

/** The messages of these errors can contain an exception of users' code, or the names of subjects and replicas. */
export function isPrivate(code: ErrorCode): boolean {
  return ERRORS[code].http >= 500 || code === 'STEP_FAILED' || code === 'UNREACHABLE' || code === 'FORBIDDEN';
}

/** The handler's own refusal, whose message is for the caller. */
export function forbiddenResponse(message: string): JsonResponse {
  return new JsonResponse({ code: 'FORBIDDEN', message }, ERRORS.FORBIDDEN.http);
}

/** `isOutcome` means that the actor has stored the error under the request's key, so it holds for every attempt. */
export function errorResponse(
  error: unknown,
  headers: Record<string, string> = {},
  isOutcome = false,
): JsonResponse {
  const { code, message, details } = error instanceof TroupeError ? error : new TroupeError('INTERNAL', '');
  const { http, about } = ERRORS[code];
  // A handler that has thrown after calls is partly applied. A key that was used has the outcome of its first request.
  const isNotApplied = isOutcome && !details.calls && !details.isIdUsed;
  const applied = details.applied === true || (isNotApplied ? false : undefined);
  const shown =
    code === 'INTERNAL'
      ? 'an internal error; see the log of the server'
      : code === 'TIMEOUT' && applied
        ? 'the event was applied, but its result is not available'
        : code === 'STEP_FAILED' && details.calls
          ? 'a handler threw an exception; a part of its work stays applied'
          : about;
  const wait: Record<string, string> =
    http === 429 || http === 503 ? { 'retry-after': `${details.retryAfterSeconds ?? 1}` } : {};
  const refused = details.refused === true || undefined;
  const body = { code, message: isPrivate(code) ? shown : message, applied, refused };
  return new JsonResponse(body, http, { ...wait, ...headers });
}
