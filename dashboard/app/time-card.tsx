// The Timeline view's control of the time shown: a slider over the retained history, above the states of the actors.
// For a replay it shows the timeline of the lab's report.
import type { VNode } from 'preact';
import { useMemo, useRef } from 'preact/hooks';
import { groupBy } from '../../schemas/group-by.ts';
import { type LaneGroup, type Period, stateBars } from '../model/lanes.ts';
import { buildClusterMap } from '../model/map.ts';
import type { ActorHistory, SessionInfo } from '../model/protocol.ts';
import { Timeline } from '../timeline/timeline.tsx';
import { apiUrl } from './api.ts';
import { useFamily, useHistories, useKnownItems } from './family.ts';
import { Notice } from './notices.tsx';
import { type Page, partyIn, timeText, usePage } from './page.ts';
import { useQuery } from './query.ts';

const MAX_LANES = 24;
const RANGES = new Map([
  ['10s', 10_000],
  ['1m', 60_000],
  ['15m', 900_000],
  ['1h', 3_600_000],
  ['all', Number.POSITIVE_INFINITY],
]);
const DEFAULT_RANGE = '15m';

/** The slider's period. It is frozen while the past is shown, so that the slider does not move under the pointer. */
function usePeriod(): Period | undefined {
  const { route, live, namespace, session } = usePage();
  const oldest = useQuery<number>(apiUrl('oldest', { namespace }), { pollIntervalMs: 30_000 });
  const oldestMs = oldest.data ?? (oldest.problem && live.nowMs - RANGES.get('1h')!);
  const { at, range } = route;
  const held = useRef<Period & { readonly range?: string }>();
  if (session.run) return { startMs: 0, endMs: live.nowMs };
  if (oldestMs === undefined || live.nowMs === 0) return undefined;
  const last = held.current;
  if (last && last.range === range && at !== undefined && at >= last.startMs && at <= last.endMs) return last;
  const lengthMs = RANGES.get(range ?? '') ?? RANGES.get(DEFAULT_RANGE)!;
  const isNarrowed = at !== undefined && at < live.nowMs - lengthMs;
  const endMs = isNarrowed ? at + lengthMs / 2 : live.nowMs;
  held.current = { range, startMs: Math.min(Math.max(oldestMs, endMs - lengthMs), endMs), endMs };
  return held.current;
}

/** The selected object's family, or else the objects on the map that changed last. */
function useLaneKeys(): string[] {
  const { route, filter } = usePage();
  const known = useKnownItems();
  const family = useFamily(route.object);
  const recent = useMemo(
    () =>
      route.object
        ? []
        : buildClusterMap(known.values(), filter).items.toSorted((a, b) => b.revision - a.revision),
    [route.object, known, filter],
  );
  return (route.object ? family : recent.map(({ key }) => key)).slice(0, MAX_LANES);
}

function groupsOf(page: Page, histories: readonly ActorHistory[], period: Period): LaneGroup[] {
  const lanes = histories
    .toSorted((left, right) => (left.commits[0]?.revision ?? 0) - (right.commits[0]?.revision ?? 0))
    .map((history) => {
      const { kind, name } = partyIn(page, history.key);
      return {
        kind,
        label: name,
        href: page.href({ object: history.key }),
        bars: stateBars(history, period),
      };
    })
    .filter(({ bars }) => bars.length > 0);
  return [...groupBy(lanes, ({ kind }) => kind)].map(([title, own]) => ({ title, lanes: own }));
}

export function TimeCard(): VNode {
  const page = usePage();
  const { route, session, namespace } = page;
  const period = usePeriod();
  const histories = useHistories(useLaneKeys(), `${namespace} ${route.object}`).data ?? [];
  if (!period) return <section class="card time muted">Loading…</section>;
  const { startMs, endMs } = period;
  const times = histories.flatMap(({ commits }) => commits.map(({ atMs }) => atMs)).sort((a, b) => a - b);
  const { run } = session;
  return (
    <section class="card time" aria-label="Timeline">
      {run && route.view === 'timeline' && <Verdict run={run} />}
      <Slider period={period} times={times} />
      {route.view === 'timeline' && (
        <Timeline
          groups={run?.groups ?? groupsOf(page, histories, period)}
          endMs={endMs - startMs}
          marker={run?.violation && { atMs: run.violation.atMs, label: 'Violated' }}
          cursorMs={route.at === undefined ? undefined : Math.min(route.at, endMs) - startMs}
          labelAt={(ms) => timeText(page, startMs + ms, endMs - startMs < 6_000)}
        />
      )}
    </section>
  );
}

function Slider({
  period: { startMs, endMs },
  times,
}: {
  readonly period: Period;
  readonly times: number[];
}): VNode {
  const page = usePage();
  const { route, update, session } = page;
  const atMs = route.at ?? endMs;
  const [previous, next] = [times.findLast((one) => one < atMs), times.find((one) => one > atMs)];
  const show = (wanted: number | undefined): void =>
    update({ at: wanted === undefined || wanted >= Math.floor(endMs) ? undefined : wanted });
  const onKeyDown = (event: KeyboardEvent): void => {
    const direction = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (!direction) return;
    event.preventDefault();
    show(Math.max(startMs, atMs + direction * Math.ceil((endMs - startMs) / 100)));
  };
  return (
    <div class="slider">
      <div class="controls">
        <button
          type="button"
          id="previous-change"
          class="icon"
          aria-label="Previous change"
          disabled={previous === undefined}
          onClick={() => update({ at: previous })}
        >
          ‹
        </button>
        <button
          type="button"
          id="next-change"
          class="icon"
          aria-label="Next change"
          disabled={route.at === undefined}
          onClick={() => update({ at: next })}
        >
          ›
        </button>
        <output>{timeText(page, atMs, route.at !== undefined)}</output>
        {route.at !== undefined && (
          <button type="button" onClick={() => show(undefined)}>
            {session.run ? 'End' : 'Now'}
          </button>
        )}
      </div>
      <input
        type="range"
        aria-label="Time"
        aria-valuetext={timeText(page, atMs, true)}
        min={Math.ceil(startMs)}
        max={Math.floor(endMs)}
        value={atMs}
        onInput={({ currentTarget }) => show(currentTarget.valueAsNumber)}
        onKeyDown={onKeyDown}
      />
      {!session.run && <RangeSelect />}
    </div>
  );
}

function RangeSelect(): VNode {
  const { route, update } = usePage();
  return (
    <select
      aria-label="Range"
      value={route.range ?? DEFAULT_RANGE}
      onChange={({ currentTarget }) => update({ range: currentTarget.value })}
    >
      {[...RANGES.keys()].map((range) => (
        <option key={range}>{range}</option>
      ))}
    </select>
  );
}

function Verdict({
  run: { violation, explanation, warnings },
}: {
  readonly run: NonNullable<SessionInfo['run']>;
}): VNode {
  return (
    <>
      <Notice
        tone={violation ? 'bad' : 'good'}
        title={violation ? `Violated: ${violation.invariant}` : 'The run passed'}
      >
        {violation?.message}
      </Notice>
      {warnings.map((warning) => (
        <Notice key={warning} tone="warn" title="Warning:">
          {warning}
        </Notice>
      ))}
      {explanation.length > 0 && (
        <details>
          <summary>What led to it</summary>
          <pre>{explanation.join('\n')}</pre>
        </details>
      )}
    </>
  );
}
