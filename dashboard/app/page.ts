// The context that all components share: the route, the objects at the selected time, and time formatting.
import { createContext } from 'preact';
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { idOf } from '../../schemas/custom/actor-name.ts';
import type { Filter } from '../model/map.ts';
import { type Party, partyOf } from '../model/names.ts';
import type { Item, SessionInfo } from '../model/protocol.ts';
import { formatRoute, parseRoute, type Route } from '../model/route.ts';
import { timeLabel } from '../timeline/axis.ts';
import type { Live } from './live.ts';

export interface Navigation {
  readonly route: Route;
  /** The link to the current route with these changes. */
  href(changes: Partial<Route>): string;
  /** Changes the route without an entry in the browser's history. */
  update(changes: Partial<Route>): void;
}

export interface Page extends Navigation {
  readonly session: SessionInfo;
  /** Empty for all namespaces. */
  readonly namespace: string;
  readonly filter: Filter;
  readonly live: Live;
  /** The objects at the time `route.at`. */
  readonly items: ReadonlyMap<string, Item>;
  readonly unreadable: Live['unreadable'];
  readonly isLoaded: boolean;
}

export const PageContext = createContext<Page>(undefined as never);

export const usePage = (): Page => useContext(PageContext);

/** Browsers limit how often a page may change its address. */
const ADDRESS_MS = 150;

export function useNavigation(): Navigation {
  const [route, setRoute] = useState(() => parseRoute(location.hash));
  /** The newest route, and the address when it was last read or written. */
  const latest = useRef({ route, address: location.hash }).current;
  const pending = useRef<ReturnType<typeof setTimeout>>();
  const show = (next: Route): void => {
    clearTimeout(pending.current);
    latest.route = next;
    setRoute(next);
  };
  const readAddress = (): void => {
    latest.address = location.hash;
    show(parseRoute(location.hash));
  };
  const writeAddress = (): void => {
    // A navigation changes the address before its event arrives.
    if (location.hash !== latest.address) return;
    history.replaceState(null, '', formatRoute(latest.route));
    latest.address = location.hash;
  };
  useLayoutEffect(() => {
    // Unlike `hashchange`, it also fires for a link to the current address.
    addEventListener('popstate', readAddress);
    return () => removeEventListener('popstate', readAddress);
  }, []);
  return {
    route,
    href: (changes) => formatRoute({ ...route, ...changes }),
    update: (changes) => {
      show({ ...latest.route, ...changes });
      pending.current = setTimeout(writeAddress, ADDRESS_MS);
    },
  };
}

/** The table of a kind, without the filters of the current view. */
export function tableRoute(kind: string, cause?: string): Partial<Route> {
  return { view: 'kinds', kind, cause, filter: undefined, selector: undefined, at: undefined };
}

export function isUsersActor({ live }: Page, key: string): boolean {
  return live.actorKinds?.some(({ plural }) => key.startsWith(`${plural}.`)) === true;
}

/** The name of a user's actor is its ID with escapes. */
export function shownName(page: Page, key: string, name: string): string {
  return isUsersActor(page, key) ? idOf({ metadata: { name } }) : name;
}

export function canSendTo(page: Page, key: string): boolean {
  return page.session.allowsSend === true && page.route.at === undefined && isUsersActor(page, key);
}

export function canRepair(page: Page, key: string): boolean {
  return page.session.allowsRepair === true && page.route.at === undefined && isUsersActor(page, key);
}

export function partyIn({ items, live }: Page, key: string): Party {
  const known = items.get(key) ?? live.items.get(key) ?? live.deleted.get(key);
  return partyOf(key, (known ?? live.actorKinds?.find(({ plural }) => key.startsWith(`${plural}.`)))?.kind);
}

/** Formats local time for a live cluster, or the time since fault injection started for a replay. */
export function timeText({ session }: Page, atMs: number, isPrecise = false): string {
  if (session.run) return isPrecise ? `${(atMs / 1_000).toFixed(3)}s` : timeLabel(Math.max(0, atMs));
  const date = new Date(atMs);
  const milliseconds = String(date.getMilliseconds()).padStart(3, '0');
  return `${date.toTimeString().slice(0, 8)}${isPrecise ? `.${milliseconds}` : ''}`;
}
