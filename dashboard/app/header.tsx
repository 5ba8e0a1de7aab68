// The bar at the top: the views, the filters, the connection and the theme.
import type { VNode } from 'preact';
import { ALL_NAMESPACES, isPresentOnly, type Route, VIEWS } from '../model/route.ts';
import { ShortcutHelp } from './keyboard.tsx';
import { usePage } from './page.ts';

export function restoreTheme(): void {
  document.documentElement.style.colorScheme = localStorage.getItem('theme') ?? '';
}

function toggleTheme(): void {
  const system = matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light';
  const next = (localStorage.getItem('theme') ?? system) === 'dark' ? 'light' : 'dark';
  if (next === system) localStorage.removeItem('theme');
  else localStorage.setItem('theme', next);
  restoreTheme();
}

export function Header(): VNode {
  const { session, route, href, live } = usePage();
  const [health, status] = live.problem
    ? ['bad', 'Offline']
    : route.at !== undefined
      ? ['warn', 'Past']
      : session.run
        ? ['idle', 'Replay']
        : ['good', 'Live'];
  const isOffered = (view: Route['view']): boolean => {
    if (!isPresentOnly(view)) return true;
    if (session.run) return false;
    if (view === 'events') return !session.isApplication;
    return view === route.view || !!session.isApplication || !!live.actorKinds?.length;
  };
  return (
    <header class="top">
      <a class="brand" href={href({ view: session.isApplication ? 'failures' : 'map', object: undefined })}>
        <img src="/icon.svg" alt="" width="22" height="22" />
        <strong>Troupe</strong>
        <span class="muted">{session.title}</span>
      </a>
      <nav class="tabs" aria-label="Views">
        {VIEWS.filter(isOffered).map((view) => (
          <a
            key={view}
            href={href(isPresentOnly(view) ? { view, at: undefined } : { view })}
            aria-current={view === route.view ? 'page' : undefined}
          >
            {view[0]!.toUpperCase() + view.slice(1)}
          </a>
        ))}
      </nav>
      <Filters />
      <span class="connection" role="status" data-health={health}>
        <i class="dot" />
        {status}
      </span>
      <button type="button" class="icon" aria-label="Switch between light and dark" onClick={toggleTheme}>
        ◐
      </button>
      <ShortcutHelp />
    </header>
  );
}

function Filters(): VNode {
  const { route, update: change, namespace, live } = usePage();
  // Filters apply to the map, which the timeline contains. The namespace and the labels also apply to the table
  // of a kind, and the namespace and the search to the failures and the Events.
  const update = (filter: Partial<Route>): void => {
    const stays =
      route.view === 'timeline' ||
      (['failures', 'events'].includes(route.view) && !('selector' in filter)) ||
      (route.view === 'kinds' && !('search' in filter));
    change({ ...filter, view: stays ? route.view : 'map' });
  };
  const listed = [...live.items.values()].map(({ key, name, namespace }) =>
    key.startsWith('namespaces.') ? name : namespace,
  );
  const choose = ({ currentTarget }: { currentTarget: { value: string } }): void =>
    update({ namespace: currentTarget.value.trim() || ALL_NAMESPACES, object: undefined });
  return (
    <search>
      {live.unreadable.Namespace ? (
        <input
          key={namespace}
          aria-label="Namespace"
          placeholder="All namespaces"
          defaultValue={namespace}
          onChange={choose}
        />
      ) : (
        <select aria-label="Namespace" value={namespace} onChange={choose}>
          {[...new Set(['', namespace, ...listed])].sort().map((name) => (
            <option key={name} value={name}>
              {name || 'All namespaces'}
            </option>
          ))}
        </select>
      )}
      <input
        aria-label="Label selector"
        placeholder="Labels: app=web"
        spellcheck={false}
        value={route.selector ?? ''}
        onInput={({ currentTarget }) => update({ selector: currentTarget.value })}
      />
      <input
        id="search"
        aria-label="Search"
        placeholder="Search  /"
        spellcheck={false}
        value={route.search ?? ''}
        onInput={({ currentTarget }) => update({ search: currentTarget.value })}
      />
    </search>
  );
}
