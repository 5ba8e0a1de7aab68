// The Events view: the newest Events of the cluster or of a namespace.
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { EventList } from '../model/protocol.ts';
import { hasWords } from '../model/search.ts';
import { apiUrl } from './api.ts';
import { Empty, Loaded } from './notices.tsx';
import { timeText, usePage } from './page.ts';
import { useQuery } from './query.ts';

const POLL_MS = 5_000;

export function EventsView(): VNode {
  const { namespace } = usePage();
  const [isWarningsOnly, setIsWarningsOnly] = useState(false);
  const url = apiUrl('allevents', { namespace, warnings: isWarningsOnly ? 1 : undefined });
  return (
    <section class="card all-events">
      <header class="title">
        <h1>Events</h1>
        <label>
          <input
            type="checkbox"
            checked={isWarningsOnly}
            onChange={() => setIsWarningsOnly(!isWarningsOnly)}
          />{' '}
          Warnings only
        </label>
      </header>
      <Loaded result={useQuery<EventList>(url, { pollIntervalMs: POLL_MS })}>
        {(list) => <EventTable list={list} />}
      </Loaded>
    </section>
  );
}

function EventTable({ list: { rows, examined, isComplete } }: { readonly list: EventList }): VNode {
  const page = usePage();
  if (examined === 0 && isComplete) return <Empty title="No Events">Events expire after one hour.</Empty>;
  const shown = rows.filter((row) => hasWords(page.route.search, [row.reason, row.object, row.message]));
  return (
    <>
      <p class="muted">
        {`${shown.length} of ${examined}, newest first.`}
        {!isComplete && ' Others were not read, and may be newer: choose a namespace, or only Warnings.'}
      </p>
      <table aria-label="Events">
        <tbody>
          {shown.map(({ atMs, type, reason, count, key, object, message }, index) => (
            <tr key={index} data-health={type === 'Warning' ? 'warn' : 'idle'}>
              <td>
                <time>{timeText(page, atMs)}</time>
              </td>
              <td class="status">{type}</td>
              <td class="status">{count > 1 ? `${reason} ×${count}` : reason}</td>
              <td>
                {key ? (
                  <a class="link" href={page.href({ view: 'actor', object: key, tab: undefined })}>
                    {object}
                  </a>
                ) : (
                  object
                )}
              </td>
              <td>{message}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </>
  );
}
