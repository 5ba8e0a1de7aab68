// The Failures view: failed work by kind and cause, and the number of actors in each state.

import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Failure } from '../../client/failures.ts';
import { keyOf } from '../../messaging/identity.ts';
import { humanDuration } from '../../schemas/columns/age.ts';
import { escapeId } from '../../schemas/custom/actor-name.ts';
import { callText, counted, failureHeading, impactText } from '../../schemas/custom/failure-text.ts';
import { readableError } from '../../schemas/custom/work-names.ts';
import type { ActorKind, FailureReport, OperationRow } from '../model/protocol.ts';
import { hasWords } from '../model/search.ts';
import { Stack } from './actor-parts.tsx';
import { apiUrl } from './api.ts';
import { OperationProgress, RetryCause } from './bulk-retry.tsx';
import { OpenById, stateCounts, totalText } from './kinds-view.tsx';
import { Empty, Loaded, Notice } from './notices.tsx';
import { tableRoute, usePage } from './page.ts';
import { useQuery } from './query.ts';

const POLL_MS = 2_000;
const CAUSES_PER_PAGE = 20;
const MAX_STATES = 12;

export function FailuresView(): VNode {
  const { namespace, live } = usePage();
  const report = useQuery<FailureReport>(apiUrl('failures', { namespace }), { pollIntervalMs: POLL_MS });
  return (
    <div class="failures">
      <section aria-label="Failures">
        <Loaded result={report}>{(data) => <Causes report={data} />}</Loaded>
      </section>
      <section class="census" aria-label="Actors by state">
        <h2>Actors by state</h2>
        {live.actorKinds?.map((kind) => (
          <States key={kind.plural} kind={kind} />
        ))}
        {live.actorKinds?.length === 0 && <p class="muted">No kind from defineKind is served.</p>}
      </section>
    </div>
  );
}

function Causes({ report }: { readonly report: FailureReport }): VNode {
  const { namespace, session, route } = usePage();
  const { hidden } = report;
  const failures = report.failures.filter((one) =>
    hasWords(route.search, [
      one.kind,
      failureHeading(one),
      one.cause,
      readableError(one.message),
      ...one.samples.map(({ namespace, id }) => `${namespace}/${id}`),
    ]),
  );
  const [limit, setLimit] = useState(CAUSES_PER_PAGE);
  const [started, setStarted] = useState(0);
  const options = { pollIntervalMs: POLL_MS / 2, reloadKey: started };
  const operations = useQuery<OperationRow[]>(apiUrl('operations', { namespace }), options).data ?? [];
  const mayRetry = ({ sort, cause, needsReview }: Failure) =>
    session.allowsRepair && !needsReview && sort !== 'unserved' && sort !== 'overdue' && cause !== 'other';
  return (
    <>
      <h2>
        Failures <span>{counted(failures.length, 'cause')}</span>
      </h2>
      {operations.map((operation) => (
        <OperationProgress key={operation.name} operation={operation} report={report} />
      ))}
      {hidden.map((message) => (
        <Notice key={message} tone="warn" title="Hidden by your roles:">
          {message}
        </Notice>
      ))}
      {failures.length === 0 && report.failures.length > 0 && <Empty title="No failures match the search" />}
      {report.failures.length === 0 && (
        <div class="card">
          <Empty title={hidden.length > 0 ? 'No failures that you may see' : 'No failures'}>
            Stopped machines, failing work, stuck steps, dead letters and overdue timers appear here.
          </Empty>
        </div>
      )}
      {failures.slice(0, limit).map((failure) => (
        <Cause key={`${failure.kind} ${failure.cause}`} failure={failure}>
          {mayRetry(failure) && (
            <RetryCause failure={failure} operations={operations} onStarted={() => setStarted(started + 1)} />
          )}
        </Cause>
      ))}
      {failures.length > limit && (
        <button type="button" class="more" onClick={() => setLimit(limit + CAUSES_PER_PAGE)}>
          {counted(failures.length - limit, 'more cause')}
        </button>
      )}
    </>
  );
}

function Cause({
  failure,
  children,
}: {
  readonly failure: Failure;
  readonly children: ComponentChildren;
}): VNode {
  const { live, href } = usePage();
  const { cause, sort, message, stack, release, firstSeen, lastSeen, samples, actors, command } = failure;
  const plural = failure.kind.replaceAll('.', '_');
  const kind = live.actorKinds?.find((one) => one.plural === plural)?.kind ?? failure.kind.split('.')[0];
  const ago = (time: string) => `${humanDuration(Math.max(0, live.nowMs - Date.parse(time)))} ago`;
  const linkTo = ({ namespace, id }: Failure['samples'][number]) =>
    href({ view: 'actor', object: keyOf({ plural, namespace, name: nameOf(id) }), tab: undefined });
  return (
    <article
      class="card cause"
      aria-label={cause}
      data-health={sort === 'failing' || sort === 'overdue' ? 'warn' : 'bad'}
    >
      <header>
        <h3>
          {kind} <span class="status">{failureHeading(failure)}</span>
        </h3>
        <strong>{impactText(failure)}</strong>
      </header>
      <p class="error">{readableError(message)}</p>
      {failure.calls?.map((call) => (
        <p>{`${callText(call)}: ${call.message ?? call.outcome}`}</p>
      ))}
      {failure.moreCalls && <p>{`Further calls: ${failure.moreCalls}`}</p>}
      {stack && <Stack stack={stack} />}
      <p class="muted">
        {[
          `Cause ${cause}`,
          release && `release ${release}`,
          firstSeen && `first ${ago(firstSeen)}`,
          lastSeen && `last ${ago(lastSeen)}`,
        ]
          .filter(Boolean)
          .join(' · ')}
      </p>
      {samples.length > 0 && (
        <nav class="controls" aria-label="Some of the actors">
          {samples.map((sample) => (
            <a key={linkTo(sample)} class="button" href={linkTo(sample)}>
              <bdi>{sample.id}</bdi>
            </a>
          ))}
          {actors > samples.length && (
            <a class="link" href={href(tableRoute(plural, cause === 'other' ? undefined : cause))}>
              and {(actors - samples.length).toLocaleString('en')} more
            </a>
          )}
        </nav>
      )}
      {sort !== 'unserved' && (
        <footer>
          <code>{command}</code>
          {children}
        </footer>
      )}
    </article>
  );
}

/** A long ID is shown as its start and its digest, and only that start is escaped in its name. */
function nameOf(id: string): string {
  const [, start = '', digest = ''] = /^(.*?)(~~[0-9a-f]{64})?$/s.exec(id)!;
  return escapeId(start) + digest;
}

function States({ kind }: { readonly kind: ActorKind }): VNode {
  const { href, live } = usePage();
  const { states, isCounting } = stateCounts(kind, live.items.values());
  const largestFirst = states.toSorted((left, right) => right.count - left.count);
  const problem = live.unreadable[kind.kind];
  const [limit, setLimit] = useState(MAX_STATES);
  return (
    <article class="card" aria-label={kind.kind}>
      <h3>
        <a class="link" href={href(tableRoute(kind.plural))}>
          {kind.kind}
        </a>{' '}
        <span class="muted">{problem || !live.isLoaded ? '' : totalText(states, isCounting)}</span>
      </h3>
      {problem && <p class="muted">{problem.message}</p>}
      {largestFirst.slice(0, limit).map(({ status, health, count }) => (
        <a
          key={status}
          class="bar"
          data-health={health}
          href={href({ view: 'map', search: status || undefined })}
        >
          <span>{status || 'No state'}</span>
          <i style={{ width: `${(100 * count) / largestFirst[0]!.count}%` }} />
          <b>{count.toLocaleString('en')}</b>
        </a>
      ))}
      {states.length > limit && (
        <button type="button" class="more" onClick={() => setLimit(states.length)}>
          {counted(states.length - limit, 'more state')}
        </button>
      )}
      <OpenById kind={kind} />
    </article>
  );
}
