// The Kinds view: the actors of one kind as a table, with a filter and pages. It holds one page.
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { counted } from '../../schemas/custom/failure-text.ts';
import { type ActorKind, FIELD_SELECTOR, type TablePage } from '../model/protocol.ts';
import { apiUrl } from './api.ts';
import { OpenById, stateCounts, totalText } from './kinds-view.tsx';
import { Empty, Notice } from './notices.tsx';
import { tableRoute, usePage } from './page.ts';
import { useQuery } from './query.ts';

const POLL_MS = 3_000;
const TYPING_MS = 250;

/** Where a page starts, and how many actors a search has read before it. */
interface Position {
  readonly after?: string;
  readonly examined: number;
}

const START: readonly Position[] = [{ examined: 0 }];

export function TableView(): VNode {
  const { live, route, href, update, namespace } = usePage();
  const { filter = '', selector, cause } = route;
  const kinds = live.actorKinds ?? [];
  const wanted = route.kind ?? route.object?.split('.')[0];
  const kind = kinds.find(({ plural }) => plural === wanted) ?? (route.kind ? undefined : kinds[0]);
  const url = useSettled(
    apiUrl('table', { kind: kind?.plural, namespace, filter, selector, cause }),
    kind?.plural,
  );
  if (!kind && !live.isLoaded) return <p class="empty muted">Loading…</p>;
  return (
    <div class="actor-table">
      <nav class="tabs" aria-label="Kinds">
        {kinds.map(({ plural, kind: name }) => (
          <a
            key={plural}
            href={href(tableRoute(plural))}
            aria-current={plural === kind?.plural ? 'page' : undefined}
          >
            {name}
          </a>
        ))}
      </nav>
      {kind ? (
        <section class="card">
          <header>
            <KindTitle kind={kind} />
            <form onSubmit={(event) => event.preventDefault()}>
              <input
                id="filter"
                aria-label="Filter"
                placeholder="Filter by ID, words or field=value"
                spellcheck={false}
                value={filter}
                onInput={({ currentTarget }) => update({ filter: currentTarget.value })}
              />
            </form>
            {cause && (
              <a class="pill" data-health="bad" title="Show all actors" href={href({ cause: undefined })}>
                Failed with cause {cause} ×
              </a>
            )}
            <OpenById kind={kind} />
          </header>
          <Pages key={url} url={url} />
        </section>
      ) : (
        <Empty title={route.kind ? 'No such kind' : 'No kinds'}>
          Your kinds appear when a replica serves them.
        </Empty>
      )}
    </div>
  );
}

/** The value once the user has stopped typing, or at once if `scope` has changed. */
function useSettled(value: string, scope: unknown): string {
  const [settled, setSettled] = useState({ value, scope });
  useEffect(() => {
    const timer = setTimeout(() => setSettled({ value, scope }), TYPING_MS);
    return () => clearTimeout(timer);
  }, [value]);
  return settled.scope === scope ? settled.value : value;
}

function KindTitle({ kind }: { readonly kind: ActorKind }): VNode {
  const { live } = usePage();
  const { states, isCounting } = stateCounts(kind, live.items.values());
  return (
    <h1>
      {kind.kind} <span class="muted">{states.length > 0 && totalText(states, isCounting)}</span>
    </h1>
  );
}

function Pages({ url }: { readonly url: string }): VNode {
  const { route } = usePage();
  const [positions, setPositions] = useState(START);
  const { after = '', examined } = positions.at(-1)!;
  // Later pages belong to the snapshot of the first, and a search is too costly to repeat.
  const pollIntervalMs = after || route.filter || route.selector ? 0 : POLL_MS;
  const { data, problem, isStale } = useQuery<TablePage>(`${url}&after=${encodeURIComponent(after)}`, {
    cacheKey: url,
    isEager: !!route.filter,
    pollIntervalMs,
  });
  const next = !isStale && data?.next ? { after: data.next, examined: examined + data.examined } : undefined;
  useEffect(() => {
    if (next && data?.rows.length === 0) setPositions([...positions.slice(0, -1), next]);
  }, [data]);
  const hasUnknownField = route.filter?.includes('=') && !route.cause && !FIELD_SELECTOR.test(route.filter);
  const isSearching = data?.rows.length === 0 && data.next;
  return (
    <>
      {problem && (
        <Notice
          tone="warn"
          title={problem.code === 'GONE' ? 'This list has expired. Go to its first page.' : 'Not listed:'}
        >
          {problem.message}
        </Notice>
      )}
      <div class="scroll" aria-busy={isStale}>
        {!data && !problem && <p class="empty muted">Loading…</p>}
        {isSearching && (
          <Empty title="Searching…">{examined > 0 && `${counted(examined, 'actor')} read so far`}</Empty>
        )}
        {data &&
          !isSearching &&
          (data.rows.length > 0 ? (
            <Rows page={data} />
          ) : (
            <Empty title={positions.length > 1 ? 'No more actors' : 'No actors found'}>
              {hasUnknownField && `To select by a field, write its whole name: ${data.fields.join(', ')}.`}
            </Empty>
          ))}
      </div>
      <footer class="controls">
        <SelectableFields fields={route.cause ? undefined : data?.fields} />
        <span
          class="muted"
          role="status"
        >{`Page ${positions.length}${data ? `, ${counted(data.rows.length, 'actor')}` : ''}`}</span>
        <button
          type="button"
          disabled={positions.length === 1 && !(after && problem)}
          onClick={() => setPositions(START)}
        >
          First
        </button>
        <button
          type="button"
          disabled={positions.length === 1}
          onClick={() => setPositions(positions.slice(0, -1))}
        >
          Previous
        </button>
        <button type="button" disabled={!next} onClick={() => setPositions([...positions, next!])}>
          Next
        </button>
      </footer>
    </>
  );
}

function SelectableFields({ fields }: { readonly fields: readonly string[] | undefined }): VNode {
  const { update } = usePage();
  const choose = (field: string): void => {
    update({ filter: `${field}=` });
    document.getElementById('filter')?.focus();
  };
  return (
    <span class="fields muted">
      {fields && 'Select by'}
      {fields?.map((field) => (
        <button key={field} type="button" onClick={() => choose(field)}>
          {field}=
        </button>
      ))}
    </span>
  );
}

function Rows({ page: { columns, rows, next, examined } }: { readonly page: TablePage }): VNode {
  const { href } = usePage();
  const hasNamespaces = rows.some(({ namespace }) => namespace !== '' && namespace !== 'default');
  return (
    <table aria-label="Actors">
      <thead>
        <tr>
          {['ID', ...(hasNamespaces ? ['Namespace'] : []), 'Status', ...columns].map((title, at) => (
            <th key={at}>{title}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map(({ key, id, namespace, health, status, reason, cells }) => (
          <tr key={key} data-health={health}>
            <td>
              <a class="link" href={href({ view: 'actor', object: key, tab: undefined })}>
                <bdi>{id || '""'}</bdi>
              </a>
            </td>
            {hasNamespaces && <td>{namespace}</td>}
            <td title={reason}>{status && <span class="pill">{status}</span>}</td>
            {columns.map((_, at) => (
              <td key={at} title={cells[at]}>
                {cells[at]}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
      {next && examined > rows.length && (
        <caption class="muted">The search continues on the next page.</caption>
      )}
    </table>
  );
}
