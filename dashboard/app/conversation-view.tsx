// The Conversation view: a sequence diagram of the messages of an object and of the objects that it owns (its family).
// A party is a sender or receiver. A query reloads when its `reloadKey` changes.
import type { VNode } from 'preact';
import {
  conversationLines,
  isRoutine,
  type Line,
  partiesOf,
  sinceLastRequest,
} from '../model/conversation.ts';
import type { ActorLog } from '../model/protocol.ts';
import { POLL_MS } from './actor.ts';
import { NoSelection, Outcome } from './actor-parts.tsx';
import { apiUrl } from './api.ts';
import { useFamily, useHistories } from './family.ts';
import { Empty, Loaded } from './notices.tsx';
import { partyIn, timeText, usePage } from './page.ts';
import { useQuery } from './query.ts';

const MAX_ACTORS = 24;
const MAX_LINES = 600;

const CHOICES = [
  [undefined, 'Since the last request'],
  ['retained', 'Whole history'],
  ['all', 'With facts and reconciles'],
] as const;

export function ConversationView(): VNode {
  const { object } = usePage().route;
  return object ? <Conversation key={object} object={object} /> : <NoSelection />;
}

function Conversation({ object }: { readonly object: string }): VNode {
  const page = usePage();
  const { route, href, live, session } = page;
  const family = useFamily(object);
  const keys = family.slice(0, MAX_ACTORS);
  const logs = useQuery<ActorLog[]>(apiUrl('messages', { key: keys.toSorted() }), {
    cacheKey: object,
    reloadKey: live.items.get(object)?.revision,
    pollIntervalMs: session.run ? 0 : POLL_MS,
  });
  const commits = logs.data?.map(({ messages }) => messages.findLast(({ revision }) => revision)?.revision);
  const histories = useHistories(keys, object, commits?.join()).data ?? [];
  const untilMs = route.at ?? Number.POSITIVE_INFINITY;
  const all = conversationLines(logs.data ?? [], histories).filter(({ atMs }) => Math.floor(atMs) <= untilMs);
  const chosen = (route.show ? all : sinceLastRequest(all, object)).filter(
    (line) => route.show === 'all' || !isRoutine(line),
  );
  const lines = chosen.slice(-MAX_LINES);
  const { kind, name, namespace } = partyIn(page, object);
  const notes = [
    family.length > keys.length && `Showing ${keys.length} of ${family.length} actors.`,
    chosen.length > lines.length && `Showing the last ${lines.length} of ${chosen.length} messages.`,
    lines.some(({ isDerived }) => isDerived) &&
      'Dashed lines are derived from the history, not from recorded messages.',
  ];
  return (
    <div class="conversation">
      <header class="title">
        <div>
          <small class="muted">{namespace ? `${kind} in ${namespace}` : kind}</small>
          <h1>{name}</h1>
        </div>
        <nav class="tabs" aria-label="Messages to show">
          {CHOICES.map(([show, title]) => (
            <a key={title} href={href({ show })} aria-current={show === route.show ? 'page' : undefined}>
              {title}
            </a>
          ))}
        </nav>
      </header>
      <Loaded result={logs}>
        {() =>
          lines.length > 0 ? (
            <Sequence lines={lines} />
          ) : (
            <Empty title="No messages">They appear here as they are sent.</Empty>
          )
        }
      </Loaded>
      <p class="muted">{notes.filter(Boolean).join(' ')}</p>
    </div>
  );
}

function Sequence({ lines }: { readonly lines: readonly Line[] }): VNode {
  const page = usePage();
  const parties = partiesOf(lines);
  return (
    <section class="card sequence" aria-label="Sequence diagram" tabindex={0}>
      <div style={{ '--lanes': parties.length }}>
        <div class="parties">
          {parties.map((key) => {
            const { kind, name, object } = partyIn(page, key);
            const health = page.items.get(key)?.health ?? 'idle';
            return (
              <a
                key={key}
                title={`${kind} ${name}`}
                data-health={health}
                href={object && page.href({ view: 'actor', object })}
              >
                <small>{kind}</small>
                <strong>
                  <bdi>{name}</bdi>
                </strong>
              </a>
            );
          })}
        </div>
        <ol>
          {lines.map((line, index) => (
            <Arrow key={index} line={line} parties={parties} />
          ))}
        </ol>
      </div>
    </section>
  );
}

function Arrow({ line, parties }: { readonly line: Line; readonly parties: readonly string[] }): VNode {
  const page = usePage();
  const [from, to] = [parties.indexOf(line.from), parties.indexOf(line.to)];
  const direction = from === to ? 'self' : from < to ? 'right' : 'left';
  const description = `${partyIn(page, line.from).name} to ${partyIn(page, line.to).name}: ${line.name}`;
  const at = line.committedMs ?? Math.ceil(line.atMs);
  return (
    <li
      style={{ '--first': Math.min(from, to), '--span': Math.abs(from - to), '--to': to }}
      title={line.failure ? `${description}: ${line.failure}` : description}
    >
      <a href={page.href({ view: 'timeline', at })} title="Show the cluster at this time">
        <time>{timeText(page, line.atMs, true)}</time>
      </a>
      <div class={`arrow ${direction} ${line.type}${line.isDerived ? ' derived' : ''}`}>
        <code>{line.user ? `${line.name} by ${line.user}` : line.name}</code>
      </div>
      <Outcome line={line} />
    </li>
  );
}
