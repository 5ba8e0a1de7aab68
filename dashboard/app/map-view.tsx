// The Map view: problems, nodes, and one row for each workload. It draws a bounded part of a large cluster.
import type { VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { counted } from '../../schemas/custom/failure-text.ts';
import { groupBy } from '../../schemas/group-by.ts';
import { buildClusterMap, type ClusterMap } from '../model/map.ts';
import { groupProblems } from '../model/problems.ts';
import type { Item } from '../model/protocol.ts';
import { Kinds } from './kinds-view.tsx';
import { MapRow, ObjectCard } from './map-row.tsx';
import { Empty, Notice, ProblemNotice } from './notices.tsx';
import { shownName, usePage } from './page.ts';
import { SidePanel } from './side-panel.tsx';

const ROWS_PER_PAGE = 20;
const NODES_PER_PAGE = 11;
/** At first, the most causes, lines of a cause and objects of a line. */
const PROBLEMS_PER_PAGE = 8;
/** A node with more pods shows a bar. */
const MAX_DOTS = 16;

export function MapView(): VNode {
  const { items, filter, route, isLoaded, session } = usePage();
  const map = useMemo(() => buildClusterMap(items.values(), filter), [items, filter]);
  return (
    <div class="split">
      <div class="map" data-loaded={isLoaded}>
        {map.problems.length > 0 && <Problems problems={map.problems} />}
        {map.nodes.length > 0 && <Nodes nodes={map.nodes} />}
        {session.isApplication ? (
          <Kinds items={map.items} />
        ) : map.rows.length > 0 ? (
          <Rows map={map} />
        ) : (
          <NoRows />
        )}
        <Unreadable />
      </div>
      {route.object && <SidePanel key={route.object} object={route.object} />}
    </div>
  );
}

function NoRows(): VNode {
  const { isLoaded, unreadable, route, namespace, href } = usePage();
  if (!isLoaded) return <p class="empty muted">Loading…</p>;
  if (unreadable.Pod) return <ProblemNotice problem={unreadable.Pod} />;
  if (route.search || route.selector) {
    return (
      <Empty title="No workloads match">
        <a href={href({ search: undefined, selector: undefined })}>Clear the filters</a>
      </Empty>
    );
  }
  return (
    <Empty title={namespace ? `No workloads in ${namespace}` : 'No workloads'}>
      They appear here as soon as you create them, as with <code>troupe apply -f FILE</code>.
    </Empty>
  );
}

function Unreadable(): VNode {
  const byCode = groupBy(Object.entries(usePage().unreadable), ([, { code }]) => code);
  const titles: Record<string, string> = { FORBIDDEN: 'Hidden by your roles:', GONE: 'Incomplete history:' };
  return (
    <>
      {[...byCode].map(([code, kinds]) => (
        <Notice key={code} tone="idle" title={titles[code] ?? `Not loaded (${kinds[0]![1].message}):`}>
          {kinds.map(([kind]) => kind).join(', ')}
        </Notice>
      ))}
    </>
  );
}

function Problems({ problems }: { readonly problems: readonly Item[] }): VNode {
  const page = usePage();
  const [limit, setLimit] = useState(PROBLEMS_PER_PAGE);
  const groups = groupProblems(problems, page.items)
    .slice(0, limit)
    .map((group) => ({
      ...group,
      lines: group.lines.slice(0, limit).map((line) => ({ ...line, items: line.items.slice(0, limit) })),
    }));
  const shown = groups.flatMap(({ lines }) => lines.flatMap(({ items }) => items)).length;
  return (
    <section aria-label="Problems">
      <h2>
        Problems <span>{problems.length.toLocaleString('en')}</span>
      </h2>
      <div class="problems" data-health="bad">
        {groups.map(({ cause, count, lines }) => (
          <article key={cause}>
            <h3 class="status">
              {cause.split(/(?=[A-Z][a-z])/).flatMap((word, index) => [<wbr key={index} />, word])}{' '}
              <span class="muted">{count}</span>
            </h3>
            <div>
              {lines.map((line) => (
                <div key={line.reason} class="line">
                  {line.items.map(({ key, kind, namespace, name, status, reason }) => (
                    <a key={key} href={page.href({ object: key })} title={reason}>
                      <span class="muted">
                        {kind}{' '}
                        {namespace && !page.namespace && !page.session.isApplication && `${namespace}/`}
                      </span>
                      <strong>{shownName(page, key, name)}</strong> <span class="status">{status}</span>
                    </a>
                  ))}
                  <span class="muted reason">{line.reason}</span>
                </div>
              ))}
            </div>
          </article>
        ))}
      </div>
      <More hidden={problems.length - shown} noun="problem" show={() => setLimit(8 * limit)} />
    </section>
  );
}

function More({ hidden, noun, show }: { hidden: number; noun: string; show: () => void }): VNode | null {
  return hidden <= 0 ? null : (
    <button type="button" class="more" onClick={show}>
      {counted(hidden, `more ${noun}`)}
    </button>
  );
}

function Nodes({ nodes }: Pick<ClusterMap, 'nodes'>): VNode {
  const [limit, setLimit] = useState(NODES_PER_PAGE);
  return (
    <section aria-label="Nodes">
      <h2>
        Nodes <span>{nodes.length}</span>
      </h2>
      <div class="nodes row">
        {nodes.slice(0, limit).map(({ item, pods }) => (
          <ObjectCard key={item.key} item={item}>
            <span class="load" title={counted(pods.length, 'pod')}>
              {pods.length <= MAX_DOTS
                ? pods.map(({ key, health }) => <i key={key} class="dot" data-health={health} />)
                : [...groupBy(pods, ({ health }) => health)].map(([health, { length }]) => (
                    <b key={health} data-health={health} style={{ flexGrow: length }} />
                  ))}
              <small>{counted(pods.length, 'pod')}</small>
            </span>
          </ObjectCard>
        ))}
        <More hidden={nodes.length - limit} noun="node" show={() => setLimit(2 * limit)} />
      </div>
    </section>
  );
}

function Rows({ map: { rows, pods } }: { readonly map: ClusterMap }): VNode {
  const [limit, setLimit] = useState(ROWS_PER_PAGE);
  return (
    <section aria-label="Workloads">
      <h2>
        Workloads <span>{counted(pods.length, 'pod')}</span>
      </h2>
      <div class="rows">
        {rows.slice(0, limit).map((row) => (
          <MapRow key={row.id} row={row} />
        ))}
      </div>
      <More hidden={rows.length - limit} noun="row" show={() => setLimit(limit + ROWS_PER_PAGE)} />
    </section>
  );
}
