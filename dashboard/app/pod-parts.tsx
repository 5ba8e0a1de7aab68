// A pod's containers, its work in NATS and its logs.
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { WorkCounts } from '../../schemas/protocols/nats-traffic.ts';
import { bytesOf, cpuMillis } from '../../schemas/quantity.ts';
import { TRAFFIC_FIGURES } from '../../schemas/traffic-figures.ts';
import type { PodMetrics } from '../../schemas/usage.ts';
import { type Actor, POLL_MS } from './actor.ts';
import { apiUrl } from './api.ts';
import { Empty, Loaded } from './notices.tsx';
import { usePage } from './page.ts';
import { useQuery } from './query.ts';

const withLimit = (used: string | undefined, limit: string | undefined): string =>
  `${used ?? '–'}${limit ? ` of ${limit}` : ''}`;

/** A compact table has no images and no usage. */
export function Containers({
  actor: { key, details },
  isCompact,
}: {
  readonly actor: Actor;
  readonly isCompact?: boolean;
}): VNode | null {
  const { route, session } = usePage();
  const hasUsage = !isCompact && route.at === undefined && !session.run;
  const { data: metrics } = useQuery<PodMetrics['containers']>(
    hasUsage ? apiUrl('usage', { key }) : undefined,
    { pollIntervalMs: 4 * POLL_MS },
  );
  if (!details.data) return null;
  const headers = [
    'Container',
    'State',
    'Restarts',
    'Last exit',
    ...(isCompact ? [] : ['CPU', 'Memory', 'Image']),
  ];
  return (
    <table class="containers" aria-label="Containers">
      <thead>
        <tr>
          {headers.map((header) => (
            <th key={header}>{header}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {details.data.containers.map(({ name, role, health, status, restarts, exit, limits, image }) => {
          const usage = metrics?.find((one) => one.name === name)?.usage;
          return (
            <tr key={name} data-health={health}>
              <td>
                <strong>{name}</strong> <span class="muted">{role}</span>
              </td>
              <td class="status">{status}</td>
              <td>{restarts}</td>
              <td>{exit ?? '–'}</td>
              {!isCompact && (
                <>
                  <td>{withLimit(usage && `${cpuMillis(usage.cpu)}m`, limits?.cpu)}</td>
                  <td>
                    {withLimit(usage && `${Math.round(bytesOf(usage.memory) / 2 ** 20)}Mi`, limits?.memory)}
                  </td>
                  <td>{image}</td>
                </>
              )}
            </tr>
          );
        })}
      </tbody>
    </table>
  );
}

/** Only a pod that its node's proxy counts has this card. */
export function Traffic({ actor: { key } }: { readonly actor: Actor }): VNode | null {
  const { data } = useQuery<Pick<PodMetrics, 'nats'>>(apiUrl('traffic', { key }), {
    pollIntervalMs: 2 * POLL_MS,
  });
  if (!data?.nats) return null;
  const { connections, recent, subscriptions, consumers } = data.nats;
  const row = (name: string, note: string, counts: Partial<WorkCounts>) => (
    <tr key={`${name} ${note}`}>
      <td>
        <strong>{name}</strong> <span class="muted">{note}</span>
      </td>
      {TRAFFIC_FIGURES.map(({ title, of }) => (
        <td key={title}>{of([counts]) ?? '–'}</td>
      ))}
    </tr>
  );
  const noteOf = (text: string, isOpen: boolean) => (isOpen ? text : `${text}, closed`);
  return (
    <section class="card scroll">
      <table class="traffic" aria-label="NATS traffic">
        <thead>
          <tr>
            <th>NATS, last minute</th>
            {TRAFFIC_FIGURES.map(({ title }) => (
              <th key={title}>{title}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {row('Total', `${connections} connection${connections === 1 ? '' : 's'}`, recent)}
          {subscriptions.map(({ subject, queue, isOpen, recent }) =>
            row(
              subject,
              noteOf(queue === undefined ? 'subscription' : `queue group ${queue}`, isOpen),
              recent,
            ),
          )}
          {consumers.map(({ stream, consumer, isOpen, recent }) =>
            row(`${stream}/${consumer}`, noteOf('consumer', isOpen), recent),
          )}
        </tbody>
      </table>
    </section>
  );
}

/** It opens on a failing container, if there is one. */
export function Logs({ actor: { key, details } }: { readonly actor: Actor }): VNode {
  const containers = details.data?.containers ?? [];
  const [chosen, setChosen] = useState<string>();
  const [isPrevious, setIsPrevious] = useState(false);
  const [isFollowing, setIsFollowing] = useState(true);
  const [search, setSearch] = useState('');
  const container = chosen ?? (containers.find(({ health }) => health === 'bad') ?? containers[0])?.name;
  useEffect(() => setChosen(container), [container]);
  const url = container && apiUrl('logs', { key, container, previous: isPrevious ? 1 : undefined });
  const log = useQuery<string>(url, { pollIntervalMs: isFollowing ? POLL_MS : 0 });
  return (
    <>
      <form class="controls log-controls" onSubmit={(event) => event.preventDefault()}>
        <select
          aria-label="Container"
          value={container}
          onChange={({ currentTarget }) => setChosen(currentTarget.value)}
        >
          {containers.map(({ name }) => (
            <option key={name}>{name}</option>
          ))}
        </select>
        <input
          type="search"
          aria-label="Find in the log"
          placeholder="Find in the log"
          value={search}
          onInput={({ currentTarget }) => setSearch(currentTarget.value)}
        />
        <label>
          <input type="checkbox" checked={isFollowing} onChange={() => setIsFollowing(!isFollowing)} /> Follow
        </label>
        <label>
          <input type="checkbox" checked={isPrevious} onChange={() => setIsPrevious(!isPrevious)} /> Previous
          instance
        </label>
      </form>
      <Loaded result={url ? log : { problem: details.problem }}>
        {(text) => <LogLines text={text} search={search.toLowerCase()} />}
      </Loaded>
    </>
  );
}

/** It stays at the end until the user scrolls up. */
export function LogLines({ text, search }: { readonly text: string; readonly search: string }): VNode {
  const box = useRef<HTMLPreElement>(null);
  const isAtEnd = useRef(true);
  const shown = text
    .split('\n')
    .filter((line) => line.toLowerCase().includes(search))
    .join('\n');
  useEffect(() => {
    if (isAtEnd.current) box.current?.scrollTo(0, box.current.scrollHeight);
  }, [shown]);
  const onScroll = (): void => {
    const { scrollTop, clientHeight, scrollHeight } = box.current!;
    isAtEnd.current = scrollTop + clientHeight >= scrollHeight - 4;
  };
  if (!shown) return <Empty title={text ? 'No line matches' : 'The log is empty'} />;
  return (
    <pre ref={box} onScroll={onScroll}>
      {shown}
    </pre>
  );
}
