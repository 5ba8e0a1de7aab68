// The deprecated names of public options. Each table maps a deprecated name to the current one.
// COMPAT(0.2.0): accepts the former names of limits and definition hooks.

export const RENAMED_LIMITS = {
  askMs: 'requestTimeoutMs',
  answerMs: 'replyMarginMs',
  tryMs: 'attemptTimeoutMs',
  newestMs: 'staleReadAfterMs',
  usageMs: 'usageTimeoutMs',
  usageAtOnce: 'usageConcurrency',
  notesInFlight: 'maxEventWrites',
};

export interface DeprecatedLimits {
  /** @deprecated Use `requestTimeoutMs`. */
  readonly askMs?: number;
  /** @deprecated Use `replyMarginMs`. */
  readonly answerMs?: number;
  /** @deprecated Use `attemptTimeoutMs`. */
  readonly tryMs?: number;
  /** @deprecated Use `staleReadAfterMs`. */
  readonly newestMs?: number;
  /** @deprecated Use `usageTimeoutMs`. */
  readonly usageMs?: number;
  /** @deprecated Use `usageConcurrency`. */
  readonly usageAtOnce?: number;
  /** @deprecated Use `maxEventWrites`. */
  readonly notesInFlight?: number;
}

export const RENAMED_HOOKS = {
  answer: 'reply',
  absent: 'replyIfMissing',
};

/** Copies each deprecated option to its current name, unless that is set. Returns `options` itself if it has none. */
export function withCurrentNames<T extends object>(options: T, renamed: Readonly<Record<string, string>>): T {
  const given = options as Record<string, unknown>;
  const copied = Object.entries(renamed)
    .filter(([former, current]) => given[former] !== undefined && given[current] === undefined)
    .map(([former, current]) => [current, given[former]]);
  return copied.length === 0 ? options : { ...options, ...Object.fromEntries(copied) };
}
