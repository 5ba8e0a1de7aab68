// The outcomes of requests that earlier releases have remembered.

const QUOTING_CODES: readonly unknown[] = ['STEP_FAILED', 'UNREACHABLE', 'QUARANTINED'];

interface Exception {
  readonly name?: unknown;
  readonly fields?: unknown;
  readonly quotesOtherActor?: unknown;
}

/** An exception of 0.6.0 lacks `quotesOtherActor`. It gets that if it is the error of a request, passed on. */
export function withQuoteMark<Details extends Exception>(details: Details): Details {
  const isPassedOn = details.name === 'TroupeError' && QUOTING_CODES.includes(Object(details.fields).code);
  return isPassedOn && !details.quotesOtherActor ? { ...details, quotesOtherActor: true } : details;
}

/** The callers under which the reply to a wait can be remembered, in order. 0.5.0 remembered it without one. */
export function rememberedCallers<Caller>(caller: Caller | undefined): (Caller | undefined)[] {
  return caller ? [caller, undefined] : [caller];
}
