// The map of an application that has no cluster: one section for each kind, with one row for each state.
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { keyOf } from '../../messaging/identity.ts';
import { escapeId } from '../../schemas/custom/actor-name.ts';
import { counted } from '../../schemas/custom/failure-text.ts';
import { groupBy, groupByEach } from '../../schemas/group-by.ts';
import type { ActorKind, Item, StateCount } from '../model/protocol.ts';
import { Leaves } from './map-row.tsx';
import { Empty } from './notices.tsx';
import { tableRoute, usePage } from './page.ts';

const STATES_PER_PAGE = 20;

export function Kinds({ items }: { readonly items: readonly Item[] }): VNode {
  const { live, isLoaded } = usePage();
  const { actorKinds = [] } = live;
  if (!isLoaded) return <p class="empty muted">Loading…</p>;
  if (actorKinds.length === 0) return <Empty title="No kinds">They appear when a replica serves them.</Empty>;
  const byPlural = groupByEach(items, ({ key }) => key.split('.', 1));
  return (
    <>
      {actorKinds.map((kind) => (
        <KindSection key={kind.plural} kind={kind} actors={byPlural.get(kind.plural) ?? []} />
      ))}
    </>
  );
}

function KindSection({
  kind,
  actors,
}: {
  readonly kind: ActorKind;
  readonly actors: readonly Item[];
}): VNode {
  const { session, route, href } = usePage();
  const [limit, setLimit] = useState(STATES_PER_PAGE);
  const { states, isCounting } = stateCounts(kind, actors, route.at !== undefined);
  const members = groupBy(actors, ({ status }) => status);
  return (
    <section class="kind" aria-label={kind.kind}>
      <h2>
        <a class="link" href={href(tableRoute(kind.plural))}>
          {kind.kind}
        </a>{' '}
        <span>
          {totalText(states, isCounting)}
          {kind.census && '. Filters search only the few that are shown, and its table has all.'}
        </span>
      </h2>
      {states.length > 0 && (
        <div class="rows">
          {states.slice(0, limit).map(({ status: state, health, count }) => (
            <article key={state} class="row" aria-label={state}>
              <div class="state-count" data-health={health}>
                <span class="pill">{state || 'No state'}</span> <b>{count.toLocaleString('en')}</b>
              </div>
              <Leaves leaves={members.get(state) ?? []} isOwnerless={false} isBare />
            </article>
          ))}
        </div>
      )}
      {states.length > limit && (
        <button type="button" class="more" onClick={() => setLimit(limit + STATES_PER_PAGE)}>
          More states
        </button>
      )}
      {route.at === undefined && <OpenById kind={kind} tab={session.allowsSend ? 'send' : undefined} />}
    </section>
  );
}

/** In the order of their names. `items` may include other kinds. */
export function stateCounts(
  { plural, census }: ActorKind,
  items: Iterable<Item>,
  isPast = false,
): { states: StateCount[]; isCounting: boolean } {
  const actors = census ? [] : [...items].filter(({ key }) => key.startsWith(`${plural}.`));
  const watched = [...groupBy(actors, ({ status }) => status)].map(([status, members]) => ({
    status,
    health: members[0]!.health,
    count: members.length,
  }));
  const states = census && !isPast ? census.states : watched;
  return {
    states: states.toSorted((left, right) => (left.status < right.status ? -1 : 1)),
    isCounting: census?.isComplete === false,
  };
}

export function totalText(states: readonly StateCount[], isCounting: boolean): string {
  const total = counted(
    states.reduce((sum, { count }) => sum + count, 0),
    'actor',
  );
  return isCounting ? `${total} counted so far` : total;
}

/** With the tab `send`, it also reaches an actor that its first event will create. */
export function OpenById({
  kind: { kind, plural, namespaced },
  tab,
}: {
  readonly kind: ActorKind;
  readonly tab?: 'send';
}): VNode {
  const { href, namespace } = usePage();
  const [id, setId] = useState('');
  const open = (event: Event): void => {
    event.preventDefault();
    const object = keyOf({ plural, namespace: namespaced ? namespace || 'default' : '', name: escapeId(id) });
    location.hash = href({ view: 'actor', object, tab });
  };
  return (
    <form class="controls by-id" onSubmit={open}>
      <input
        aria-label={`ID of a ${kind}`}
        placeholder="ID"
        required
        spellcheck={false}
        value={id}
        onInput={({ currentTarget }) => setId(currentTarget.value)}
      />
      <button type="submit">{tab ? 'Send an event…' : 'Open'}</button>
    </form>
  );
}
