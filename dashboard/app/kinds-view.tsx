// The map of an application that has no cluster: one section for each kind, with one row for each state.
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { keyOf } from '../../messaging/identity.ts';
import { escapeId } from '../../schemas/custom/actor-name.ts';
import { groupBy, groupByEach } from '../../schemas/group-by.ts';
import type { ActorKind, Item } from '../model/protocol.ts';
import { Leaves } from './map-row.tsx';
import { Empty } from './notices.tsx';
import { usePage } from './page.ts';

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
  const { session, route } = usePage();
  const [limit, setLimit] = useState(STATES_PER_PAGE);
  const states = [...groupBy(actors, ({ status }) => status)].sort(([left], [right]) =>
    left < right ? -1 : 1,
  );
  return (
    <section class="kind" aria-label={kind.kind}>
      <h2>
        {kind.kind}{' '}
        <span>{`${actors.length.toLocaleString('en')} actor${actors.length === 1 ? '' : 's'}`}</span>
      </h2>
      {states.length > 0 && (
        <div class="rows">
          {states.slice(0, limit).map(([state, members]) => (
            <article key={state} class="row" aria-label={state}>
              <div class="state-count" data-health={members[0]!.health}>
                <span class="pill">{state || 'No state'}</span> <b>{members.length.toLocaleString('en')}</b>
              </div>
              <Leaves leaves={members} isOwnerless={false} isBare />
            </article>
          ))}
        </div>
      )}
      {states.length > limit && (
        <button type="button" class="more" onClick={() => setLimit(limit + STATES_PER_PAGE)}>
          More states
        </button>
      )}
      {session.allowsSend && route.at === undefined && <OpenById kind={kind} />}
    </section>
  );
}

/** Leads to the form for events, also for an actor that its first event will create. */
function OpenById({ kind: { kind, plural, namespaced } }: { readonly kind: ActorKind }): VNode {
  const { href, namespace } = usePage();
  const [id, setId] = useState('');
  const open = (event: Event): void => {
    event.preventDefault();
    const object = keyOf({ plural, namespace: namespaced ? namespace || 'default' : '', name: escapeId(id) });
    location.hash = href({ view: 'actor', object, tab: 'send' });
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
      <button type="submit">Send an event…</button>
    </form>
  );
}
