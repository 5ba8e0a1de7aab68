// Classifies errors by what they prove about the outcome of a write. docs/guarantees.md has the contract that senders
// and hosts follow.
import { ERRORS, type ErrorDetails, hasCode, TroupeError } from '../schemas/errors.ts';

/** True if the request was rejected, as opposed to an overload, an outage or an unknown outcome. */
export function isRefusal(error: unknown): error is TroupeError {
  if (!(error instanceof TroupeError) || staleStampRevision(error) !== undefined) return false;
  // With causes, a 429 is a rejection, such as by a disruption budget.
  if (error.code === 'TOO_MANY_REQUESTS') return error.details.causes !== undefined;
  return ERRORS[error.code].http < 500;
}

/** True if the error proves that this copy of the request was not applied. */
export function isNotApplied(error: TroupeError): boolean {
  const { http } = ERRORS[error.code];
  return http < 500 || http === 503;
}

/** Marks a rejection as stored, which means that no other copy of the request can be applied. */
export function asFinal(refusal: TroupeError): TroupeError {
  return withDetails(refusal, { ...refusal.details, final: true });
}

export function isFinal(error: unknown): boolean {
  return error instanceof TroupeError && error.details.final === true;
}

const formerlyFinal = new WeakSet<object>();

/** Removes the `final` mark before the error reaches the caller. */
export function withoutFinal(refusal: TroupeError): TroupeError {
  const { final: _final, ...details } = refusal.details;
  const shown = withDetails(refusal, details);
  if (isFinal(refusal)) formerlyFinal.add(shown);
  return shown;
}

/** As `isFinal`, for an error of the client. A server needs it when its own caller may have made other attempts. */
export function wasFinal(error: unknown): boolean {
  return formerlyFinal.has(error as object);
}

/** Wraps an error that concerns one copy of a request, while another copy may still be applied. */
export function unknownOutcome(error: TroupeError): TroupeError {
  if (error.code === 'TIMEOUT') return error;
  return new TroupeError('TIMEOUT', `the request may have been applied; a retry got: ${error.message}`, {
    cause: error,
  });
}

export function appliedWithoutResult(why: string): TroupeError {
  return new TroupeError('TIMEOUT', `the request was applied, but ${why}`, { details: { applied: true } });
}

/** For a call that its actor has accepted, and that may have ended without changing the state. */
export function acceptedWithoutResult(why: string): TroupeError {
  return new TroupeError('TIMEOUT', `the request was accepted, but ${why}`, { details: { applied: true } });
}

export function wasApplied(error: unknown): boolean {
  return hasCode(error, 'TIMEOUT') && error.details.applied === true;
}

/** Set in the error of a failed call that becomes a dead letter unless its caller confirms the error. */
export function letterOf(error: unknown): string | undefined {
  const letter = error instanceof TroupeError ? error.details.letter : undefined;
  return typeof letter === 'string' ? letter : undefined;
}

export function withoutLetter(error: TroupeError): TroupeError {
  const { letter: _letter, ...details } = error.details;
  const shown = withDetails(error, details);
  if (wasFinal(error)) formerlyFinal.add(shown);
  return shown;
}

/** Removes the failed run of a handler, which only a repeat of its call needs. It has the results of other calls. */
export function withoutRun(error: TroupeError): TroupeError {
  const { run, ...details } = error.details;
  return run === undefined ? error : withDetails(error, details);
}

export function redeliveredError(): TroupeError {
  return acceptedWithoutResult('it failed while no caller waited, and an operator has retried it');
}

/**
 * The actor may no longer have the outcome of this request. A sender with no other copy in flight retries it, stamped
 * with `revision`. Any other sender needs {@link predatesRequest}.
 */
export function staleStamp(key: string, revision: number): TroupeError {
  const text = `"${key}" no longer remembers requests from before revision ${revision}`;
  return new TroupeError('GONE', text, { details: { stampRevision: revision } });
}

export function staleStampRevision(error: unknown): number | undefined {
  const revision = hasCode(error, 'GONE') ? error.details.stampRevision : undefined;
  return typeof revision === 'number' ? revision : undefined;
}

/** Adds to a {@link staleStamp} for how long the host has known its revision, and the host's wall-clock time. */
export function withStampAge(stale: TroupeError, ageMs: number, nowMs: number): TroupeError {
  return withDetails(stale, { ...stale.details, stampAgeMs: ageMs, refusedAt: nowMs });
}

/** Allows for clocks that run at different rates, as while NTP slews one. */
const CLOCK_RATE_MARGIN = 1.1;
/** Half of the time for which an actor keeps an idle session. */
const MAX_RENEWAL_MS = 60_000;

/**
 * True if the store had reached the revision of a {@link staleStamp} before a request's first attempt. Any outcome of
 * the request then has a later revision, so the actor has not forgotten it. The proof compares two monotonic durations.
 * The wall clocks detect a sender whose monotonic clock has stood still, as in a suspended computer.
 */
export function predatesRequest({ details }: TroupeError, sentAt: number, elapsedMs: number): boolean {
  return (
    Number(details.stampAgeMs) > elapsedMs * CLOCK_RATE_MARGIN &&
    Number(details.refusedAt) - sentAt < MAX_RENEWAL_MS
  );
}

function withDetails({ code, message, cause }: TroupeError, details: ErrorDetails): TroupeError {
  return new TroupeError(code, message, { details, cause });
}
