// 0.4.0 stores the results of a handler's calls in the context, where a repeated request finds them by its `call`.
// The ledger cannot take them over, because they lack the senders of their requests. They stay until they age out.

const MAX_RESULT_BYTES = 8 * 1024;
/** More calls than 0.4.0 needs to displace a result. */
const MAX_RESULTS_AGE = 400;

interface FormerResult {
  readonly call: string;
  readonly output?: unknown;
  readonly error?: { readonly name: string; readonly message: string };
}

export type FormerResults = {
  /** The oldest comes first. */
  readonly results: readonly FormerResult[];
  /** The `call` of the one result that 0.5.0 has added. */
  readonly copied?: string;
  /** The calls that have ended while `results` had entries of 0.4.0. */
  readonly resultsAge?: number;
};

/** Empty unless 0.4.0 has ended the call. */
export function formerResultOf({ results, copied }: FormerResults, call: unknown): Partial<FormerResult> {
  return results.find((one) => one.call === call && one.call !== copied) ?? {};
}

/** 0.4.0 stores no sender with a running call. True if one may be waiting for it with a ticket. */
export function mayWaitUnrecorded(running: {
  readonly request?: unknown;
  readonly from?: unknown;
  readonly call?: unknown;
}): boolean {
  return !running.request && running.from === undefined && running.call !== undefined;
}

/** The context after a call has ended. It keeps each result for as long as 0.4.0 would. */
export function withAgedResults<Context extends FormerResults>(
  { copied, resultsAge = 0, ...context }: Context,
  { call }: { readonly call?: unknown },
): Omit<Context, 'copied' | 'resultsAge'> & FormerResults {
  const isKept = (one: FormerResult) =>
    one.call !== copied && one.call !== call && Buffer.byteLength(JSON.stringify(one)) <= MAX_RESULT_BYTES;
  const kept = resultsAge < MAX_RESULTS_AGE ? context.results.filter(isKept) : [];
  return { ...context, results: kept, ...(kept.length > 0 && { resultsAge: resultsAge + 1 }) };
}

/**
 * A result as a page may see it. Its exception has only a name and a message, so a `TroupeError` may quote another
 * actor.
 */
export function publicResult(
  result: unknown,
  hidesAll: boolean | undefined,
  hidden: FormerResult['error'],
): unknown {
  const { call, error } = Object(result) as Partial<FormerResult>;
  return error && (hidesAll || error.name === 'TroupeError') ? { call, error: hidden } : result;
}
