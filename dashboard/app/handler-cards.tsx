// What an actor of handlers shows in place of a statechart: its state, its timers and its methods.
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { isBookkeeping } from '../model/names.ts';
import { timerLabel } from '../model/states.ts';
import type { Actor } from './actor.ts';
import { ActorLink, dueText } from './actor-parts.tsx';
import { JsonTree } from './json-tree.tsx';
import { usePage } from './page.ts';

interface CardProps {
  readonly actor: Actor;
}

const TIMERS_PER_PAGE = 8;
const SORTS = { mutation: 'Mutations', handler: 'Handlers', query: 'Queries' };

export function HandlerCards({ actor }: CardProps): VNode {
  const isPresent = usePage().route.at === undefined;
  return (
    <div class="stack facts">
      <section class="card" aria-label="Stored state">
        <h2>State</h2>
        <HandlerState actor={actor} />
      </section>
      {isPresent && <Timers actor={actor} />}
      <Methods actor={actor} />
    </div>
  );
}

export function HandlerState({ actor }: CardProps): VNode {
  const { data, problem } = actor.details;
  if (data?.state && Object.keys(data.state).length > 0) return <JsonTree value={data.state} />;
  const missing = problem?.code === 'NOT_FOUND' ? 'The first call creates the actor.' : problem?.message;
  return <p class="muted">{data ? 'It has no fields.' : (missing ?? 'Loading…')}</p>;
}

function Timers({ actor }: CardProps): VNode {
  const { nowMs } = usePage().live;
  const [limit, setLimit] = useState(TIMERS_PER_PAGE);
  const timers = (actor.inspection.data?.actor?.timers ?? [])
    .filter(({ name }) => !isBookkeeping(name))
    .sort((left, right) => left.dueMs - right.dueMs);
  return (
    <section class="card" aria-label="Timers">
      <h2>Timers</h2>
      {timers.length === 0 && <p class="muted">None is set.</p>}
      {timers.slice(0, limit).map(({ name, label, method, to, dueMs }) => (
        <div key={name} class="timer">
          <span>
            <strong>
              <bdi>{label ?? timerLabel(name)}</bdi>
            </strong>{' '}
            {to && <ActorLink object={to} />} {method && <code>{method}()</code>}
          </span>
          <span class="muted" title={new Date(dueMs).toString()}>
            {nowMs > 0 && dueText(dueMs - nowMs)}
          </span>
        </div>
      ))}
      {timers.length > limit && (
        <button type="button" class="more" onClick={() => setLimit(limit * 4)}>
          {timers.length - limit} more
        </button>
      )}
    </section>
  );
}

function Methods({ actor }: CardProps): VNode {
  const methods = actor.inspection.data?.owner?.methods;
  return (
    <section class="card" aria-label="Methods">
      <h2>Methods</h2>
      {!methods && <p class="muted">They appear while a replica serves the kind.</p>}
      {Object.entries(SORTS).map(([sort, title]) => {
        const ofSort = methods?.filter((method) => method.sort === sort) ?? [];
        return (
          ofSort.length > 0 && (
            <div key={sort} class="methods">
              <span class="muted">{title}</span>
              <div>
                {ofSort.map(({ name }) => (
                  <code key={name}>{name}</code>
                ))}
              </div>
            </div>
          )
        );
      })}
    </section>
  );
}
