// The options of `remoteActor` and `remoteLog`. They are checked by hand, so that a page loads no validators.
import { RemoteError } from './errors.ts';

export interface RemoteActorOptions {
  /** Makes every request, so it can add a token or `credentials`. Default: the global `fetch`. */
  readonly fetch?: (url: string, init: RequestInit) => Promise<Response>;
}

/** By option, the value that it takes. */
export const REMOTE_ACTOR_OPTIONS: Record<keyof RemoteActorOptions, string> = { fetch: 'a function' };

export interface RemoteLogOptions extends RemoteActorOptions {
  /** The handle starts with the entries after this position, so 0 gives the whole log. By default, `last` applies. */
  readonly after?: number;
  /** The handle starts with at most this many of the newest entries. Default: 100, unless `after` is set. */
  readonly last?: number;
  /**
   * The handle holds this many entries besides those of `loadEarlier`, and drops the oldest to bound the page's memory.
   * Default: 10,000.
   */
  readonly keep?: number;
}

export const REMOTE_LOG_OPTIONS: Record<keyof RemoteLogOptions, string> = {
  fetch: 'a function',
  after: 'a whole number from 0',
  last: 'a whole number from 0 to 1000',
  keep: 'a number from 1',
};

type Given = RemoteLogOptions & { readonly until?: unknown; readonly withinMs?: number };

export const MAX_WAIT_MS = 60_000;

export const ASK_OPTIONS = { until: 'a state or an array of states', withinMs: `from 1 to ${MAX_WAIT_MS}` };

const isCount = (value: unknown) => Number.isInteger(value) && (value as number) >= 0;

const IS_VALID: { [Name in keyof Given]-?: (value: NonNullable<Given[Name]>) => boolean } = {
  fetch: (value) => typeof value === 'function',
  after: isCount,
  last: (value) => isCount(value) && value <= 1_000,
  keep: (value) => value >= 1,
  until: (value) => [value].flat().every((state) => typeof state === 'string'),
  withinMs: (value) => value > 0 && value <= MAX_WAIT_MS,
};

/** Errors: `BAD_REQUEST` for an unknown or invalid option. */
export function checkOptions(owner: string, options: Given, supported: Record<string, string>): void {
  for (const [name, value] of Object.entries(options)) {
    const problem = !Object.hasOwn(supported, name)
      ? `unknown option ${name}; supported options: ${Object.keys(supported).join(', ')}`
      : value !== undefined &&
        !IS_VALID[name as keyof Given](value as never) &&
        `${name} must be ${supported[name]}`;
    if (problem) throw new RemoteError(0, { code: 'BAD_REQUEST', message: `${owner}: ${problem}` });
  }
}
