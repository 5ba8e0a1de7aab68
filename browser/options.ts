// The options of `remoteActor` and `remoteLog`. Only their names are checked, so that a page loads no validators.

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

const warned = new Set<string>();

/** Warns once for each function. */
export function warnOfUnknown(owner: string, options: object, supported: readonly string[]): void {
  const unknown = Object.keys(options).filter((name) => !supported.includes(name));
  if (unknown.length === 0 || warned.has(owner)) return;
  warned.add(owner);
  console.warn(`${owner}: unknown option ${unknown.join(', ')}; supported options: ${supported.join(', ')}`);
}
