// The options of `remoteActor`. Only their names are checked, so that a page loads no validators.

export interface RemoteActorOptions {
  /** Makes every request, so it can add a token or `credentials`. Default: the global `fetch`. */
  readonly fetch?: (url: string, init: RequestInit) => Promise<Response>;
}

/** By option, the value that it takes. */
export const REMOTE_ACTOR_OPTIONS: Record<keyof RemoteActorOptions, string> = { fetch: 'a function' };

const warned = new Set<string>();

/** Warns once for each function. */
export function warnOfUnknown(owner: string, options: object, supported: readonly string[]): void {
  const unknown = Object.keys(options).filter((name) => !supported.includes(name));
  if (unknown.length === 0 || warned.has(owner)) return;
  warned.add(owner);
  console.warn(`${owner}: unknown option ${unknown.join(', ')}; supported options: ${supported.join(', ')}`);
}
