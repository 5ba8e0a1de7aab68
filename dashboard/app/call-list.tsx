// The calls of an actor of handlers, newest first. A row opens to the call's input, result and changes.
import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { CausedWork, StateChange } from '../../messaging/recorded-call.ts';
import { humanDuration } from '../../schemas/columns/age.ts';
import { counted } from '../../schemas/custom/failure-text.ts';
import { orElse } from '../../schemas/errors.ts';
import { type CallRow, callRows, fieldName } from '../model/calls.ts';
import type { Actor } from './actor.ts';
import { ActorLink } from './actor-parts.tsx';
import { Empty, Notice } from './notices.tsx';
import { timeText, usePage } from './page.ts';

interface CallProps {
  readonly call: CallRow;
}

const OUTCOMES: Readonly<Record<CallRow['outcome'], readonly [tone: string, title: string]>> = {
  running: ['action', 'Running'],
  returned: ['good', 'Returned'],
  refused: ['warn', 'Refused'],
  rejected: ['warn', 'Rejected'],
  failed: ['bad', 'Failed'],
  unknown: ['idle', 'Interrupted'],
  committed: ['idle', 'Committed'],
};
/** How many changes, and how much caused work, a closed row shows. */
const BRIEF = { changes: 3, caused: 4 };

export function CallList({ actor }: { readonly actor: Actor }): VNode {
  const { at = Infinity } = usePage().route;
  const [method, setMethod] = useState('');
  const [held, setHeld] = useState<readonly CallRow[]>();
  const methods = actor.inspection.data?.owner?.methods ?? [];
  const { data, problem } = actor.calls;
  const all = held ?? callRows(data?.items ?? [], actor.commits, methods);
  const rows = all.filter((call) => call.atMs <= at && (!method || call.method === method));
  return (
    <>
      <div class="controls call-filters">
        <select
          aria-label="Method"
          value={method}
          onChange={({ currentTarget }) => setMethod(currentTarget.value)}
        >
          <option value="">All methods</option>
          {methods.map(({ name }) => (
            <option key={name}>{name}</option>
          ))}
        </select>
        <label class="controls">
          <input type="checkbox" checked={!held} onChange={() => setHeld(held ? undefined : all)} /> Follow
          new calls
        </label>
      </div>
      {problem && !data && (
        <Notice tone="warn" title="Calls are not recorded:">
          {problem.message}
        </Notice>
      )}
      {data?.areValuesHidden && (
        <Notice tone="idle" title="Inputs and results are hidden.">
          They need the permission to get the subresource <code>calls</code>.
        </Notice>
      )}
      {rows.length === 0 ? (
        <Empty title="No calls yet">They appear here while this page is open.</Empty>
      ) : (
        <div class="calls">
          <div class="call-head" aria-hidden="true">
            <span>Time</span>
            <span>Call</span>
            <span>Caller</span>
            <span>Outcome</span>
          </div>
          {rows.map((call) => (
            <Call key={call.id} call={call} />
          ))}
        </div>
      )}
    </>
  );
}

function Call({ call }: CallProps): VNode {
  const page = usePage();
  const [isOpen, setIsOpen] = useState(false);
  const { method, input, result, error, changes, caused, tookMs, failedAttempts, others } = call;
  const [tone, title] =
    call.outcome === 'running' && failedAttempts ? ['warn', 'Retrying'] : OUTCOMES[call.outcome];
  const shownChanges = isOpen ? changes : changes.slice(0, BRIEF.changes);
  const shownWork = isOpen ? caused : caused.slice(0, BRIEF.caused);
  const moreChanges = changes.length - shownChanges.length + (call.moreChanges ?? 0);
  const moreWork = caused.length - shownWork.length + (call.moreCaused ?? 0);
  const more = (text: string): VNode => (
    <li class="muted">
      {isOpen ? (
        text
      ) : (
        <button type="button" class="more" onClick={() => setIsOpen(true)}>
          {text}
        </button>
      )}
    </li>
  );
  return (
    <article class="call" aria-label={method} data-health={tone}>
      <time title={new Date(call.atMs).toString()}>{timeText(page, call.atMs, true)}</time>
      <button type="button" class="signature" aria-expanded={isOpen} onClick={() => setIsOpen(!isOpen)}>
        <strong>{method}</strong>
        <bdi class="muted">{input !== undefined && `(${input})`}</bdi>
        {result !== undefined && (
          <>
            {' '}
            → <bdi>{result}</bdi>
          </>
        )}
        {others && <span class="muted"> and {counted(others, 'other event')}</span>}
      </button>
      <span class="caller">
        <Caller call={call} />
      </span>
      <span class="outcome">
        <span class="pill">{title}</span>{' '}
        <small class="muted">{tookMs !== undefined && durationText(tookMs)}</small>
      </span>
      <div class="effects">
        {error && <div class="status error">{error}</div>}
        {failedAttempts && <div class="muted">After {counted(failedAttempts, 'failed attempt')}</div>}
        <ul aria-label="Changes">
          {shownChanges.map((change) => (
            <Change key={change.path} change={change} />
          ))}
          {moreChanges > 0 && more(counted(moreChanges, 'more change'))}
        </ul>
        <ul aria-label="Caused">
          {shownWork.map((work, index) => (
            <Caused key={index} work={work} endMs={call.atMs + (tookMs ?? 0)} />
          ))}
          {moreWork > 0 && more(`${moreWork.toLocaleString('en')} more`)}
        </ul>
        {isOpen && <Values call={call} />}
      </div>
    </article>
  );
}

function durationText(ms: number): string {
  if (ms < 1_000) return `${Math.max(0, Math.round(ms))} ms`;
  return ms < 60_000 ? `${Number((ms / 1_000).toFixed(1))} s` : humanDuration(Math.round(ms / 1_000) * 1_000);
}

function Caller({ call: { from, user, caller, timer } }: CallProps): ComponentChildren {
  if (timer) return timer;
  if (from?.startsWith('deadletters.')) return `retry of a dead letter${caller ? ` of ${caller}` : ''}`;
  if (caller)
    return (
      <>
        <span class="muted">user</span> <bdi>{caller}</bdi>
      </>
    );
  if (from === 'api')
    return (
      <>
        <span class="muted">client</span> <bdi>{user}</bdi>
      </>
    );
  if (from?.startsWith('stream.')) return 'a stream';
  return from ? <ActorLink object={from} /> : <span class="muted">not recorded</span>;
}

function Change({ change: { path, before, after } }: { readonly change: StateChange }): VNode {
  return (
    <li class="change">
      <bdi>{fieldName(path)}</bdi> {before !== undefined && <del>{before}</del>}
      {before !== undefined && after !== undefined && ' → '}
      {after !== undefined && <ins>{after}</ins>}
    </li>
  );
}

function Caused({ work, endMs }: { readonly work: CausedWork; readonly endMs: number }): VNode {
  const { type, to, name, method, dueMs, outcome = 'returned' } = work;
  const verb = { call: 'called', send: 'sent', timer: 'set timer', cancel: 'cancelled timer' }[type];
  const [tone, title] = OUTCOMES[outcome];
  const page = usePage();
  // A delay starts before the commit, and the call ends after it, so a short delay would look too short.
  const when = (atMs: number): string =>
    atMs - endMs < 60_000 ? `due at ${timeText(page, atMs, true)}` : `after ${durationText(atMs - endMs)}`;
  return (
    <li class="caused">
      <span class="muted">{verb}</span> {to ? <ActorLink object={to} /> : <bdi>{name}</bdi>}{' '}
      {method && <code>{method}()</code>}
      {dueMs !== undefined && <span class="muted"> {when(dueMs)}</span>}
      {outcome !== 'returned' && (
        <span class="status" data-health={tone}>
          {' '}
          {title}
        </span>
      )}
    </li>
  );
}

function Values({ call: { input, result, sort, revision, isDerived } }: CallProps): VNode {
  // A value that was cut is no longer JSON.
  const indented = (text: string) => orElse(text, () => JSON.stringify(JSON.parse(text), null, 2));
  const notes = [
    sort,
    revision && `revision ${revision}`,
    isDerived && 'from the history, which has no inputs or results',
  ];
  return (
    <>
      <div class="values">
        {Object.entries({ Input: input, Result: result }).map(
          ([title, text]) =>
            text !== undefined && (
              <section key={title} aria-label={title}>
                <small class="muted">{title}</small>
                <pre>{indented(text)}</pre>
              </section>
            ),
        )}
      </div>
      <small class="muted">{notes.filter(Boolean).join(' · ')}</small>
    </>
  );
}
