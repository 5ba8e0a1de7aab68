// A hook that follows the stream of changes, and reconnects when it breaks.
import { useEffect, useState } from 'preact/hooks';
import type { Item, Update } from '../model/protocol.ts';
import { apiUrl, DISCONNECTED, pause, problemOf, request } from './api.ts';

export interface Live extends Omit<Update, 'changed' | 'removed'> {
  readonly items: ReadonlyMap<string, Item>;
  /** The objects that were deleted while the page was open. */
  readonly deleted: ReadonlyMap<string, Item>;
}

const MAX_DELETED = 2_000;
const MAX_PAUSE_MS = 250;
const RECONNECT_MS = 1_000;
/** Browsers allow six connections per server, so a hidden page closes its connection after this time. */
const HIDDEN_MS = 10_000;
const EMPTY: Live = { nowMs: 0, isLoaded: false, unreadable: {}, items: new Map(), deleted: new Map() };

export function useLive(namespace: string): Live {
  const [state, setState] = useState({ namespace, live: EMPTY });
  const isShown = useIsShown();
  useEffect(() => {
    if (!isShown) return;
    const stop = new AbortController();
    const known = state.namespace === namespace ? state.live : EMPTY;
    void follow(
      namespace,
      known,
      stop.signal,
      throttled((live) => stop.signal.aborted || setState({ namespace, live })),
    );
    return () => stop.abort();
  }, [namespace, isShown]);
  return state.namespace === namespace ? state.live : EMPTY;
}

/** Throttles rendering: after each render it waits as long as the render took, then renders only the latest value. */
function throttled(render: (live: Live) => void): (live: Live) => Promise<void> {
  let latest: Live | undefined;
  let isBusy = false;
  return async (live) => {
    latest = live;
    if (isBusy) return;
    isBusy = true;
    while (latest) {
      const startedMs = performance.now();
      render(latest);
      latest = undefined;
      await pause(0);
      await pause(Math.min(performance.now() - startedMs, MAX_PAUSE_MS));
    }
    isBusy = false;
  };
}

function useIsShown(): boolean {
  const [isShown, setIsShown] = useState(true);
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout>;
    const check = (): void => {
      clearTimeout(timer);
      timer = setTimeout(() => setIsShown(!document.hidden), document.hidden ? HIDDEN_MS : 0);
    };
    check();
    document.addEventListener('visibilitychange', check);
    return () => document.removeEventListener('visibilitychange', check);
  }, []);
  return isShown;
}

async function follow(
  namespace: string,
  known: Live,
  signal: AbortSignal,
  show: (live: Live) => void,
): Promise<void> {
  let shown = known;
  while (!signal.aborted) {
    let live = { ...EMPTY, deleted: shown.deleted };
    let problem = DISCONNECTED;
    try {
      for await (const updates of readUpdates(await request(apiUrl('watch', { namespace }), signal))) {
        live = applyUpdates(live, updates);
        // After a reconnection, the old objects stay until the new ones are complete.
        shown = live.isLoaded || !shown.isLoaded ? live : { ...shown, problem: live.problem };
        show(shown);
      }
    } catch (error) {
      problem = problemOf(error);
    }
    if (signal.aborted) return;
    show({ ...shown, problem });
    await pause(RECONNECT_MS);
  }
}

/** Yields all the complete lines that have arrived. */
async function* readUpdates({ body }: Response): AsyncGenerator<Update[]> {
  const reader = body!.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const lines = (rest + part.value).split('\n');
    rest = lines.pop()!;
    if (lines.length > 0) yield lines.map((line) => JSON.parse(line));
  }
}

function applyUpdates(live: Live, updates: readonly Update[]): Live {
  const { nowMs, isLoaded, unreadable, problem, actorKinds } = updates.at(-1)!;
  const next = { ...live, nowMs, isLoaded, unreadable, problem, actorKinds };
  if (updates.every(({ changed, removed }) => changed.length + removed.length === 0)) return next;
  const [items, deleted] = [new Map(live.items), new Map(live.deleted)];
  for (const { changed, removed } of updates) {
    for (const item of changed) items.set(item.key, item);
    for (const key of removed) {
      const item = items.get(key);
      if (item) deleted.set(key, item);
      items.delete(key);
    }
  }
  for (const [key, { kind }] of deleted)
    if (deleted.size > MAX_DELETED || items.has(key) || Object.hasOwn(unreadable, kind)) deleted.delete(key);
  return { ...next, items, deleted };
}
