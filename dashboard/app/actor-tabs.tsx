// The details of an actor: messages, YAML, its log, Events, and a pod's logs and scheduling. A tab with `isPresentOnly`
// is hidden for a past time and in a replay. A placement report's `decided` is the recorded scheduling decision.
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { LogRange } from '../../messaging/actor-log.ts';
import type { PlacementReport } from '../../schemas/placement-report.ts';
import type { EventRow } from '../model/protocol.ts';
import { type Actor, POLL_MS } from './actor.ts';
import { ActorChart, MessageList } from './actor-parts.tsx';
import { apiUrl } from './api.ts';
import { CallList } from './call-list.tsx';
import { DeletedPodLogs, hasPods } from './deleted-pods.tsx';
import { Empty, Loaded } from './notices.tsx';
import { canSendTo, isUsersActor, timeText, usePage } from './page.ts';
import { Logs } from './pod-parts.tsx';
import { useQuery } from './query.ts';
import { SendForm } from './send-form.tsx';

interface TabProps {
  readonly actor: Actor;
}

const MAX_LINES = 200;
const MAX_NODES = 100;
const MAX_ENTRY_LENGTH = 2_000;

const TABS = [
  { id: 'logs', title: 'Logs', Content: Logs, isPresentOnly: true, isForPods: true },
  { id: 'chart', title: 'Statechart', Content: PodChart, isForPods: true },
  { id: 'calls', title: 'Calls', Content: CallList, isForHandlers: true },
  { id: 'messages', title: 'Messages', Content: Messages },
  { id: 'yaml', title: 'YAML', Content: Yaml },
  { id: 'log', title: 'Log', Content: Log, isPresentOnly: true },
  { id: 'events', title: 'Events', Content: Events, isPresentOnly: true },
  { id: 'deleted', title: 'Deleted pods', Content: DeletedPodLogs, isPresentOnly: true },
  { id: 'why', title: 'Scheduling', Content: Scheduling, isPresentOnly: true, isForPods: true },
  { id: 'send', title: 'Send', Content: SendForm },
];

export function ActorTabs({ actor, summary }: TabProps & { readonly summary?: VNode }): VNode {
  const page = usePage();
  const { route, href, session } = page;
  const isPod = actor.key.startsWith('pods.');
  const isPresent = route.at === undefined && !session.run;
  const tabs = TABS.filter(
    ({ isForPods, isForHandlers, isPresentOnly }) =>
      (actor.hasHandlers || !isForHandlers) && (isPod || !isForPods) && (isPresent || !isPresentOnly),
  )
    .filter(({ id }) => id !== 'deleted' || hasPods(actor.key))
    .filter(({ id }) =>
      id === 'send' ? canSendTo(page, actor.key) : id !== 'log' || isUsersActor(page, actor.key),
    );
  const item = actor.details.data?.item;
  const first = isPod && item?.health === 'bad' && !item.node ? 'why' : undefined;
  const current = tabs.find(({ id }) => id === (route.tab ?? first)) ?? tabs[0]!;
  return (
    <section class="card details">
      <nav class="tabs" aria-label="Details">
        {tabs.map(({ id, title }) => (
          <a key={id} href={href({ tab: id })} aria-current={id === current.id ? 'page' : undefined}>
            {title}
          </a>
        ))}
      </nav>
      {current.id === 'chart' && summary}
      <current.Content actor={actor} />
    </section>
  );
}

function PodChart({ actor }: TabProps): VNode {
  return (
    <section class="chart" aria-label="Statechart">
      <ActorChart actor={actor} />
    </section>
  );
}

function Messages({ actor }: TabProps): VNode {
  // Each row shows the state that it led to, so Troupe's facts about that would only repeat it.
  const repeats = isUsersActor(usePage(), actor.key) ? ['created', 'transitioned'] : [];
  const lines = actor.lines.filter(({ type, name }) =>
    type === 'fact' ? !repeats.includes(name) : !actor.hasHandlers || name !== 'record.loaded',
  );
  return <MessageList actor={actor} lines={lines.slice(-MAX_LINES)} />;
}

function Yaml({ actor }: TabProps): VNode {
  return <Loaded result={actor.details}>{({ yaml }) => <pre>{yaml}</pre>}</Loaded>;
}

/** The log of a user's actor, newest first. */
function Log({ actor: { key, inspection } }: TabProps): VNode {
  const [before, setBefore] = useState<number>();
  const reloadKey = inspection.data?.actor?.revision;
  return (
    <Loaded result={useQuery<LogRange>(apiUrl('log', { key, before }), { cacheKey: key, reloadKey })}>
      {({ entries, first, last }) =>
        last < first || last === 0 ? (
          <Empty title="The log is empty" />
        ) : (
          <div class="scroll">
            <table aria-label="Log">
              <tbody>
                {entries.toReversed().map(({ position, value }) => (
                  <tr key={position}>
                    <td class="muted">{position}</td>
                    <td>
                      <code>{shortened(JSON.stringify(value))}</code>
                    </td>
                  </tr>
                ))}
              </tbody>
            </table>
            <div class="controls">
              <button type="button" disabled={before === undefined} onClick={() => setBefore(undefined)}>
                Newest
              </button>
              <button
                type="button"
                disabled={(entries[0]?.position ?? 0) <= first}
                onClick={() => setBefore(entries[0]!.position)}
              >
                Older
              </button>
            </div>
          </div>
        )
      }
    </Loaded>
  );
}

function shortened(text: string): string {
  return text.length > MAX_ENTRY_LENGTH
    ? `${text.slice(0, MAX_ENTRY_LENGTH)}… (${text.length} characters)`
    : text;
}

function Events({ actor: { key } }: TabProps): VNode {
  const page = usePage();
  return (
    <Loaded result={useQuery<EventRow[]>(apiUrl('events', { key }), { pollIntervalMs: 2 * POLL_MS })}>
      {(events) =>
        events.length === 0 ? (
          <Empty title="No Events">Events expire after one hour.</Empty>
        ) : (
          <table aria-label="Events">
            <tbody>
              {events.map(({ atMs, type, reason, message, count }, index) => (
                <tr key={index} data-health={type === 'Warning' ? 'warn' : 'idle'}>
                  <td>
                    <time>{timeText(page, atMs)}</time>
                  </td>
                  <td class="status">{count > 1 ? `${reason} ×${count}` : reason}</td>
                  <td>{message}</td>
                </tr>
              ))}
            </tbody>
          </table>
        )
      }
    </Loaded>
  );
}

function Scheduling({ actor: { key, details } }: TabProps): VNode {
  const report = useQuery<PlacementReport>(apiUrl('why', { key }), {
    pollIntervalMs: 2 * POLL_MS,
    reloadKey: details.data,
  });
  return (
    <Loaded result={report}>
      {({ message, nodes, decided }) => (
        <div class="scroll">
          <p>{message}</p>
          {decided && (
            <p class="muted">{`Scheduled at ${decided.at}, when ${decided.fit} of ${decided.nodes} nodes fit.`}</p>
          )}
          <table aria-label="Scheduling">
            <tbody>
              {nodes.slice(0, MAX_NODES).map(({ name, fits, reasons, score, victims }) => (
                <tr key={name} data-health={fits ? 'good' : 'bad'}>
                  <td>{name}</td>
                  <td class="status">{fits ? 'Fits' : 'Does not fit'}</td>
                  <td>
                    {fits ? `Score ${score ?? '-'}` : reasons.join(', ')}
                    {victims && `; would fit after preempting ${victims.join(', ')}`}
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
          {nodes.length > MAX_NODES && <p class="muted">{`"troupe why" lists all ${nodes.length} nodes.`}</p>}
        </div>
      )}
    </Loaded>
  );
}
