// The figures of an exploration's page: a failure with its steps and its paths, and what all runs reached.
import type { VNode } from 'preact';
import { STATECHART_CSS } from '../../dashboard/statechart/statechart.tsx';
import { durationText } from '../explore/chart.ts';
import type { ExploreChart, ExploreFailure } from '../explore/result.ts';
import { CoverageCharts, PathCharts } from './explore-charts.tsx';
import type { Drawing } from './model.ts';

const MAX_STEPS = 400;
const MAX_PATHS = 6;
const CSS = `${STATECHART_CSS}
.statechart { --tone: var(--bad); display: block; margin: auto; }
.columns { display: flex; flex-wrap: wrap; gap: 0 28px; }
.columns > * { flex: 1 1 auto; max-width: 100%; margin: 0; }
.steps { flex-basis: 400px; }
.steps td { min-width: 0; padding: 3px 12px 3px 0; overflow-wrap: anywhere; }
.steps .number { width: 1%; }
.steps .cause { font-weight: 600; }
.message { white-space: pre-wrap; }
code { overflow-wrap: anywhere; user-select: all; }
`;

export function coverageDrawing(charts: readonly ExploreChart[], missed: readonly string[]): Drawing {
  const view = (
    <section class="card">
      <h2>Coverage</h2>
      <p class="muted">The runs reached what is blue. No run took a transition that is marked with ✗.</p>
      <div class="columns">
        {charts.map((chart) => (
          <CoverageCharts key={chart.kind} chart={chart} missed={new Set(missed)} />
        ))}
      </div>
    </section>
  );
  return { view, css: CSS };
}

export function failureDrawing(failure: ExploreFailure, charts: readonly ExploreChart[]): Drawing {
  const { message, source, story, replay, paths = [] } = failure;
  const details = message.split('\n').slice(1);
  const view = (
    <>
      {details.length > 0 && <p class="message">{details.join('\n')}</p>}
      {source && (
        <p>
          <code>{source}</code>
        </p>
      )}
      <div class="columns">
        {story.length > 0 && <Steps story={story} />}
        {paths.slice(0, MAX_PATHS).map((path, at) => {
          const chart = charts.find(({ kind }) => kind === path.kind);
          return chart && <PathCharts key={at} chart={chart} path={path} />;
        })}
      </div>
      {paths.length > 0 && (
        <p class="muted">
          Transitions are numbered in the order in which they were taken. The last state is red.
          {paths.length > MAX_PATHS && ` report.json has all ${paths.length} paths.`}
        </p>
      )}
      {replay && (
        <p>
          Replay: <code>TROUPE_REPLAY={replay}</code>
        </p>
      )}
    </>
  );
  return { view, css: CSS };
}

function Steps({ story }: Pick<ExploreFailure, 'story'>): VNode {
  const lines = [...story];
  const omitted = lines.length - MAX_STEPS;
  if (omitted > 0)
    lines.splice(MAX_STEPS / 2, omitted, {
      atMs: lines[MAX_STEPS / 2]!.atMs,
      text: `… ${omitted} more in report.json`,
    });
  return (
    <div class="steps">
      <h3>Steps</h3>
      <table>
        {lines.map(({ atMs, text }, at) => (
          <tr key={at}>
            <td class="number muted">{durationText(atMs)}</td>
            <td class={text.startsWith(' ') ? undefined : 'cause'}>{text}</td>
          </tr>
        ))}
      </table>
    </div>
  );
}
