// Builds the result of an exploration, and its text.
import { stripVTControlCharacters } from 'node:util';
import { describeChart, drawPath, durationText } from './chart.ts';
import type { Exploration, ExploreFailure } from './result.ts';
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

export function reportOf({ run, runs, events, reported, exhaustive }: ReportParts): Exploration {
  const failures = reported.map((one) => one.failure);
  const [failure] = failures;
  const { app, actors, knowledge } = run;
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
  const neverReached = { states: missing(states), transitions: missing(transitions) };
  const warnings = [...knowledge.warnings.values()];
  const totals = `${count(runs, 'run')} with ${count(events, 'event')}`;
  const shares = `${states.length > 0 ? `${share(states, 'state')} and ` : ''}${share(transitions, 'transition')}`;
  const sections = [
    ...reported.flatMap((one, at) => [
      at > 0 ? [`── Failure ${at + 1} of ${failures.length} ──`] : [],
      ...failureSections(one),
    ]),
    [
      `${failure ? 'FAIL' : 'PASS'}: ${totals} reached ${shares}.`,
      ...(exhaustive ? [depthText(exhaustive)] : []),
      ...listed(`${failures.length} failures:`, failures.length > 1 ? failures.map(titleOf) : []),
      ...listed('Never reached:', [...neverReached.states, ...neverReached.transitions]),
      ...warnings.map((warning) => `Warning: ${warning}`),
    ],
  ];
  const summary = sections
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.map(printable).join('\n'))
    .join('\n\n');
  return {
    passed: !failure,
    summary,
    runs,
    events,
    ...(failure && { failure }),
    failures,
    exhaustive: exhaustive ?? { depth: 0, runs: 0 },
    neverReached,
    warnings,
    charts: app.kinds.filter(({ handlers }) => !handlers).map(describeChart),
  };
}

function depthText({ depth, runs }: Exploration['exhaustive']): string {
  return depth > 0
    ? `Exhaustive to depth ${depth}: ${count(runs, 'run')} covered all sequences of that many events and faults.`
    : 'Exhaustive to depth 0: the runs did not cover each single event. Raise the number of runs.';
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
  return stripVTControlCharacters(line).replace(/\p{Cc}/gu, ' ');
}
