// A handle on the log of an actor behind `app.handler()`. It holds consecutive entries up to the newest.
import type { PublicLogRange } from '../schemas/custom/page-protocol.ts';
import { type Endpoint, endpointOf, JSON_TYPE } from './connection.ts';
import { asRemoteError, backOff, check, isTransient, RemoteError } from './errors.ts';
import { checkOptions, REMOTE_LOG_OPTIONS, type RemoteLogOptions } from './options.ts';
import type { RemoteKind } from './snapshot.ts';
import { type Observer, subscriptions } from './subscriptions.ts';

type EntryOf<Kind> = Kind extends { readonly '~publicLog'?: { readonly type: infer Entry } }
  ? Entry
  : unknown;

export interface RemoteLogSnapshot<Kind extends RemoteKind = RemoteKind> {
  /** With `error`, the server has refused the stream. */
  readonly status: 'loading' | 'active' | 'error';
  /** Oldest first. */
  readonly entries: readonly { readonly position: number; readonly value: EntryOf<Kind> }[];
  /** Whether the log has entries before these. */
  readonly hasEarlier: boolean;
  /** False while the stream is down, when newer entries may exist. */
  readonly connected: boolean;
  readonly error?: Error | undefined;
}

export interface RemoteLog<Kind extends RemoteKind = RemoteKind> {
  getSnapshot(): RemoteLogSnapshot<Kind>;
  /** The log is followed while it has a subscriber. */
  subscribe(observer: Observer<RemoteLogSnapshot<Kind>> | ((snapshot: RemoteLogSnapshot<Kind>) => void)): {
    unsubscribe(): void;
  };
  /** Adds up to `count` earlier entries to the snapshot (default 100, at most 1,000). Errors: {@link RemoteError}. */
  loadEarlier(count?: number): Promise<void>;
}

const DEFAULT_COUNT = 100;
/** During the rolling update that makes a log public, some replicas answer 404. */
const MAX_FAILURES = 7;
const READ_MS = 35_000;

/**
 * `url` is that of the actor, as for `remoteActor`. Its kind needs `publicLog`.
 *
 * @example
 * const messages = remoteLog<typeof Room>('/actors/rooms/lobby', { last: 50 });
 * const entries = useSelector(messages, (snapshot) => snapshot.entries);
 */
export function remoteLog<Kind extends RemoteKind = RemoteKind>(
  url: string,
  options: RemoteLogOptions = {},
): RemoteLog<Kind> {
  checkOptions('remoteLog', options, REMOTE_LOG_OPTIONS);
  const endpoint = endpointOf(url, options);
  let { after, last = after === undefined ? DEFAULT_COUNT : undefined, keep = 10_000 } = options;
  let held: PublicLogRange | undefined;
  const [handle, publish] = subscriptions(endpoint, {
    request: () => [
      `/log/watch?${queryOf(held ? { after: held.through, uid: held.uid } : { after, last })}`,
      {},
    ],
    receive({ event, data }): boolean | undefined {
      if (event) return undefined;
      held = appended(held, JSON.parse(data!), keep);
      const { entries, hasEarlier }: RemoteLogSnapshot<Kind> = handle.getSnapshot();
      return (
        hasEarlier !== held.from > held.first ||
        entries.length !== held.entries.length ||
        entries.at(-1) !== held.entries.at(-1)
      );
    },
    recovers(status, failures) {
      // The actor was deleted, or restored from a backup.
      if (status === 410) [held, after] = [undefined, after && 0];
      return (status === 404 || status === 410) && failures < MAX_FAILURES;
    },
    snapshot: (connected, error): RemoteLogSnapshot<Kind> => ({
      status: error ? 'error' : held ? 'active' : 'loading',
      entries: (held?.entries ?? []) as RemoteLogSnapshot<Kind>['entries'],
      hasEarlier: held !== undefined && held.from > held.first,
      connected,
      error,
    }),
  });
  const loadEarlier = async (count = DEFAULT_COUNT): Promise<void> => {
    if (!held || held.from <= held.first) return;
    // New entries must not push out the oldest meanwhile, or the range would not fit.
    if (count > 0) keep += count;
    const before = held.from;
    for (let at = before; held?.from === at; ) {
      const { uid }: PublicLogRange = held;
      const range = await read(endpoint, queryOf({ before: at, last: count - (before - at), uid }));
      // After such a drop, the stream replaces all entries.
      if (held?.from !== at || (range.droppedAfter ?? at) < at - 1) return;
      if (held.uid !== uid) continue;
      at = range.from;
      held = { ...held, from: at, first: range.first, entries: [...range.entries, ...held.entries] };
      publish(handle.getSnapshot().connected, handle.getSnapshot().error);
      if (!range.next) return;
    }
  };
  return { ...handle, loadEarlier };
}

function queryOf(fields: object): URLSearchParams {
  return new URLSearchParams(Object.entries(fields).filter(([, value]) => value !== undefined));
}

/** Removes the entries that the actor has trimmed or dropped, and the oldest beyond `keep`. */
function appended(held: PublicLogRange | undefined, range: PublicLogRange, keep: number): PublicLogRange {
  const { first, from } = range;
  const earlier = held?.entries.filter(({ position }) => position >= first && position < from) ?? [];
  const all = [...earlier, ...range.entries];
  const entries = all.slice(-keep);
  return {
    ...range,
    entries,
    from: entries.length < all.length ? entries[0]!.position : Math.min(held?.from ?? from, from),
  };
}

async function read(endpoint: Endpoint, query: URLSearchParams): Promise<PublicLogRange> {
  // Not retry(): the browser's bundle has no Clock.
  for (let failures = 0; ; await backOff(failures++)) {
    try {
      const response = await endpoint.fetch(`/log?${query}`, { signal: AbortSignal.timeout(READ_MS) });
      await check(response, JSON_TYPE);
      return (await response.json()) as PublicLogRange;
    } catch (thrown) {
      const error = asRemoteError(thrown);
      if (failures >= MAX_FAILURES || !(isTransient(error) || [404, 500].includes(error.status))) throw error;
    }
  }
}
