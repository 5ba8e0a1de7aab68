// Turns an exploration into a test report, and builds its result and its text.
import { stripVTControlCharacters } from 'node:util';
import type { Figure, Problem, TestCase } from '../reports/model.ts';
import type { Outcome } from '../reports/test-error.ts';
import { closingParagraphs, reportParagraphs } from '../reports/text.ts';
import { type JudgedReport, judge, judgementOf, type VerdictOptions } from '../reports/verdict.ts';
import { describeChart, drawPath, durationText } from './chart.ts';
import type { Exploration, ExploreChart, ExploreFailure } from './result.ts';
import type { Run } from './run.ts';

const MAX_STORY_LINES = 80;
const MAX_LISTED = 30;
const MAX_CHARTS = 3;

export interface Reported {
  readonly failure: ExploreFailure;
  /** The shrunk run, unless the failure is about the whole exploration. */
  readonly run?: Run;
  /** The line above the story. */
  readonly heading?: string;
  readonly cause?: unknown;
}

export interface ReportParts extends Pick<Exploration, 'runs' | 'events'> {
  /** Any run. */
  readonly run: Run;
  readonly reported: readonly Reported[];
  /** Not for a replay. */
  readonly exhaustive?: Exploration['exhaustive'];
}

const count = (number: number, noun: string): string => `${number} ${noun}${number === 1 ? '' : 's'}`;

const loadViews = () => import('../reports/explore-view.tsx');

export function outcomeOf(parts: ReportParts, options: VerdictOptions): Outcome<Exploration> {
  const { run, runs, events, reported, exhaustive } = parts;
  const { app, knowledge } = run;
  const { neverReached, shares } = coverageOf(run);
  const missed = [...neverReached.states, ...neverReached.transitions];
  const charts = app.kinds.filter(({ handlers }) => !handlers).map(describeChart);
  const cases = [
    {
      group: app.kinds.map(({ kind }) => kind.kind).join(', '),
      name: exhaustive ? 'search' : 'replay',
      skipped: events === 0 && reported.length > 0 ? 'no actor accepted an event' : undefined,
    },
  ];
  const problems = reported.map((one) => problemOf(one, cases, charts));
  const accepted = [...knowledge.accepted].map(([name, { check, message }]) => ({
    type: check,
    name,
    message: message.split('\n')[0]!,
  }));
  const coverage: Figure = async () => (await loadViews()).coverageDrawing(charts, missed);
  const report = judge(
    {
      title: 'explore',
      summary: `${count(runs, 'run')} with ${count(events, 'event')} reached ${shares}${depthText(exhaustive)}`,
      cases,
      findings: [...problems.filter(({ type }) => type !== 'untested'), ...accepted],
      gaps: problems.filter(({ type }) => type === 'untested'),
      warnings: [...knowledge.warnings.values()],
      notes: [{ title: 'Never reached', items: missed }],
      figures: charts.length > 0 ? [coverage] : [],
    },
    options,
  );
  const counted = [...report.findings, ...report.gaps];
  const failures = reported.filter((_, at) => counted.includes(problems[at]!)).map((one) => one.failure);
  const [failure] = failures;
  const result = {
    ...judgementOf(report),
    summary: textOf(report, failures, missed),
    runs,
    events,
    ...(failure && { failure }),
    failures,
    exhaustive: exhaustive ?? { depth: 0, runs: 0 },
    neverReached,
    warnings: report.warnings,
    charts,
  };
  return { report, result };
}

function coverageOf({ app, actors, knowledge }: Run): Pick<Exploration, 'neverReached'> & { shares: string } {
  const charts = app.kinds.map((one) => actors.charts.get(one)!);
  const states = charts.flatMap((chart) =>
    [...chart.states].flatMap(([node, name]) => (node.parent ? name : [])),
  );
  const transitions = [
    ...charts.flatMap(({ edges }) => [...edges.values()].map(({ name }) => name)),
    ...app.kinds.flatMap(({ kind, handlers }) =>
      [...(handlers?.names ?? [])].map((name) => `${kind.kind}.${name}`),
    ),
  ];
  const missing = (names: string[]) => names.filter((name) => !knowledge.reached.has(name));
  const share = (names: string[], noun: string) =>
    `${names.length - missing(names).length} of ${count(names.length, noun)}`;
  return {
    neverReached: { states: missing(states), transitions: missing(transitions) },
    shares: `${states.length > 0 ? `${share(states, 'state')} and ` : ''}${share(transitions, 'transition')}`,
  };
}

function problemOf(one: Reported, cases: readonly TestCase[], charts: readonly ExploreChart[]): Problem {
  const { failure } = one;
  const [message = '', ...details] = failureSections(one).flatMap((lines, at) =>
    at > 0 ? ['', ...lines] : lines,
  );
  const figure: Figure = async () => (await loadViews()).failureDrawing(failure, charts);
  return { type: failure.check, name: failure.name, message, details, figure, cases };
}

/** The stories are long, so the failures are listed once more before the closing lines. */
function textOf(
  report: JudgedReport,
  failures: readonly ExploreFailure[],
  missed: readonly string[],
): string {
  const overview = [
    ...listed(`${failures.length} failures:`, report.findings.length > 1 ? failures.map(titleOf) : []),
    ...listed('Never reached:', missed),
  ];
  return [
    ...reportParagraphs(report).slice(0, report.findings.length),
    overview,
    ...closingParagraphs(report),
  ]
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.map(printable).join('\n'))
    .join('\n\n');
}

function depthText(exhaustive: ReportParts['exhaustive']): string {
  if (!exhaustive) return '';
  const advice = exhaustive.depth > 0 ? '' : ' (more runs would cover each single event)';
  return `, exhaustive to depth ${exhaustive.depth}${advice}`;
}

function titleOf({ check, message, source }: ExploreFailure): string {
  return `${check}: ${message.split('\n')[0]}${source ? ` (${source})` : ''}`;
}

function failureSections({ failure, run, heading = '' }: Reported): string[][] {
  const { message, story, replay, source } = failure;
  const title = [...message.split('\n'), ...(source ? [`Source: ${source}`] : [])];
  if (!run) return [title];
  const { actors } = run;
  const width = Math.max(0, ...story.map(({ atMs }) => durationText(atMs).length));
  const lines = story.map(({ atMs, text }) => `  ${durationText(atMs).padStart(width)}  ${text}`);
  const omitted = lines.length - MAX_STORY_LINES;
  if (omitted > 0) lines.splice(MAX_STORY_LINES / 2, omitted, `  … ${count(omitted, 'more line')}`);
  const charts = [...actors.live.values(), ...actors.deleted]
    .filter(({ label }) => actors.paths.has(label))
    .slice(0, MAX_CHARTS)
    .map((actor) => [
      `The path of ${actor.label}:`,
      ...drawPath(
        actors.charts.get(actor.definition)!,
        actors.paths.get(actor.label)!.slice(0, MAX_LISTED),
        actors.view(actor).value,
      ),
    ]);
  return [title, [heading, ...lines], ...charts, [`Replay: TROUPE_REPLAY=${replay}`]];
}

function listed(title: string, names: readonly string[]): string[] {
  const more = names.length > MAX_LISTED ? [`… ${names.length - MAX_LISTED} more`] : [];
  return names.length > 0
    ? [title, ...[...names.slice(0, MAX_LISTED), ...more].map((name) => `  ${name}`)]
    : [];
}

function printable(line: string): string {
  return stripVTControlCharacters(line)
    .replace(/\p{Cc}/gu, ' ')
    .trimEnd();
}
