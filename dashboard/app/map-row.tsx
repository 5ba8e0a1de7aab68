// One row of the map: Ingresses and Services (`entries`), the tree of owners down to the pods, and volumes. Objects
// without an owner are called loose.
import type { ComponentChildren, VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { Branch, Row } from '../model/map.ts';
import type { Item } from '../model/protocol.ts';
import { type Page, shownName, usePage } from './page.ts';

/** With more objects than this, they are drawn as small cells, except for the first two unhealthy ones. */
const MAX_CHIPS = 5;
const MAX_BARE_CHIPS = 20;
const CELLS_PER_PAGE = 120;
const MAX_BRANCHES = 6;
const MAX_ATTACHED = 4;

const SHORT_KINDS: Readonly<Record<string, string>> = {
  PersistentVolumeClaim: 'Claim',
  PersistentVolume: 'Volume',
  HorizontalPodAutoscaler: 'Autoscaler',
  NatsStream: 'Stream',
  NatsConsumer: 'Consumer',
};

/** The attributes of a link that selects the object. */
function linkTo(item: Item, { href, route, items }: Page) {
  const selected = items.get(route.object ?? '');
  const isOn = (pod?: Item, node?: Item): boolean => node?.kind === 'Node' && pod?.node === node.name;
  return {
    href: href({ object: item.key }),
    title: [`${item.kind} ${item.name}`, item.status, item.cause, item.node && `on ${item.node}`]
      .filter(Boolean)
      .join(' · '),
    'data-health': item.health,
    'data-related': isOn(item, selected) || isOn(selected, item) || undefined,
    'aria-current': item.key === route.object || undefined,
  };
}

export function ObjectCard({
  item,
  children,
}: {
  readonly item: Item;
  readonly children?: ComponentChildren;
}): VNode {
  return (
    <a class="object" {...linkTo(item, usePage())}>
      <small>
        <span>{SHORT_KINDS[item.kind] ?? item.kind}</span>
        <span class="status">{item.status}</span>
      </small>
      <strong>{item.name}</strong>
      {children}
    </a>
  );
}

export function MapRow({ row: { namespace, entries, tree, volumes } }: { readonly row: Row }): VNode {
  return (
    <article class="row">
      {!usePage().namespace && <span class="namespace">{namespace}</span>}
      <div class="entries">
        <Some all={entries} first={MAX_ATTACHED} draw={(item) => <ObjectCard key={item.key} item={item} />} />
      </div>
      <Tree branch={tree} />
      {volumes.length > 0 && (
        <div class="volumes">
          <Some
            all={volumes}
            first={MAX_ATTACHED}
            draw={(chain) => (
              <div key={chain[0]!.key}>
                {chain.map((item) => (
                  <ObjectCard key={item.key} item={item} />
                ))}
              </div>
            )}
          />
        </div>
      )}
    </article>
  );
}

/** The first few of a list, and a button that shows more. */
function Some<T>({ all, first, draw }: { all: readonly T[]; first: number; draw: (one: T) => VNode }): VNode {
  const [limit, setLimit] = useState(first);
  return (
    <>
      {all.slice(0, limit).map(draw)}
      {all.length > limit && (
        <div>
          <button type="button" class="more" onClick={() => setLimit(8 * limit)}>
            and {(all.length - limit).toLocaleString('en')} more
          </button>
        </div>
      )}
    </>
  );
}

function Tree({ branch: { item, branches, leaves } }: { readonly branch: Branch }): VNode {
  return (
    <div class="tree">
      {item && <ObjectCard item={item} />}
      {branches.length + leaves.length > 0 && (
        <div class={item ? 'children' : 'loose'}>
          <Some
            all={branches}
            first={MAX_BRANCHES}
            draw={(child) => <Tree key={child.item!.key} branch={child} />}
          />
          {leaves.length > 0 && <Leaves leaves={leaves} isOwnerless={!item} />}
        </div>
      )}
    </div>
  );
}

export function Leaves({
  leaves,
  isOwnerless,
  isBare,
}: {
  readonly leaves: readonly Item[];
  readonly isOwnerless: boolean;
  /** The row already names the kind and the status. */
  readonly isBare?: boolean;
}): VNode {
  const page = usePage();
  const [limit, setLimit] = useState(CELLS_PER_PAGE);
  const isNamed = ({ health }: Item, index: number): boolean =>
    leaves.length <= (isBare ? MAX_BARE_CHIPS : MAX_CHIPS) ||
    (health === 'bad' && index < 2) ||
    (leaves[0]!.kind === 'NatsConsumer' && index < MAX_BARE_CHIPS);
  const chips = leaves.filter(isNamed);
  const cells = leaves.slice(chips.length, limit);
  const cellsKey = cells
    .map(({ key, health, status, cause, node }) => [key, health, status, cause, node])
    .join();
  // Preact skips elements that are the same objects as in the last render.
  const drawn = useMemo(
    () =>
      cells.map((item, index) => (
        <a key={item.key} class="cell" tabindex={index ? -1 : 0} {...linkTo(item, page)} />
      )),
    [cellsKey, page.route],
  );
  return (
    <div class="leaves">
      {chips.map((item) => (
        <a key={item.key} class="chip" {...linkTo(item, page)}>
          <i class="dot" />
          {!isBare && (isOwnerless || item.kind !== 'Pod') && (
            <span class="muted">{SHORT_KINDS[item.kind] ?? item.kind}</span>
          )}
          <strong>
            <bdi>{shownName(page, item.key, item.name)}</bdi>
          </strong>
          <span class="status">{isBare ? '' : item.status === 'Running' ? item.cause : item.status}</span>
          <span class="muted">
            {isBare && !page.namespace && item.namespace !== 'default' ? item.namespace : item.node}
          </span>
        </a>
      ))}
      {cells.length > 0 && (
        <div class="cells">
          {isOwnerless && <small class="muted">{`${leaves.length} × ${leaves[0]!.kind}`}</small>}
          {drawn}
          {leaves.length > limit && (
            <button type="button" class="more" onClick={() => setLimit(limit + 4 * CELLS_PER_PAGE)}>
              {(leaves.length - limit).toLocaleString('en')} more
            </button>
          )}
        </div>
      )}
    </div>
  );
}
