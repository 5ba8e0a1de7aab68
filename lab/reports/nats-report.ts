// Describes the test of a NATS program as a report.
import { groupBy } from '../../schemas/group-by.ts';
import type { NatsDifference, NatsEvent, NatsReport, NatsRunResult } from '../nats/result.ts';
import type { Gap } from '../nats/scope.ts';
import type { Problem, TestReport } from './model.ts';
import { caseOf, exitFinding, totalsOf } from './program-runs.ts';
import type { Judgement } from './verdict.ts';

const MAX_DIFFERENCES = 5;
const LINE_WIDTH = 110;

/** The limits of every pass. They say nothing about this program, so they are no warning. */
export const PASS_LIMITS = [
  'Only your own --check shows that the results are right. ' +
    'A pass shows that the faults that ran, one at a time, did not change the compared results.',
  'A pass does not cover other messages or timings, or a wrong result that all runs share and no check finds.',
];

/** What the runs have shown, before it is judged. */
export type NatsEvidence = Omit<NatsReport, keyof Judgement>;

/** Says how to repeat the run of a fault, or without an ID, the runs without faults. */
export type ReplayLine = (id: string | undefined) => string;

export function natsReport(evidence: NatsEvidence, gaps: readonly Gap[], replay: ReplayLine): TestReport {
  const { runs, unexpectedExit, notCompared, notSampled, warnings } = evidence;
  const findings = [
    ...(unexpectedExit ? [exitFinding('program', unexpectedExit)] : []),
    ...failureGroups(runs).map((group) => findingOf(group, replay)),
  ];
  return {
    title: 'NATS program',
    summary: summaryOf(evidence),
    cases: runs.map(caseOf),
    findings,
    gaps: gaps.map(({ message: text, name, faultId }) => {
      const [message = '', ...details] = text.split('\n');
      const run = runs.find(({ fault }) => fault.id === faultId);
      const problem = { type: 'not-tested', message, name, details };
      if (!run) return problem;
      return { ...problem, cases: [caseOf(run)], ...shown([], run.events, [`Replay: ${replay(faultId)}`]) };
    }),
    warnings,
    figures: [async () => (await import('./nats-figures.tsx')).faultsDrawing(runs)],
    notes: [
      { title: 'Not compared', items: notCompared },
      { title: 'Not sampled', items: compactIds(notSampled) },
      { title: 'Limits', items: findings.length > 0 ? [] : PASS_LIMITS },
    ],
  };
}

/** What the terminal shows before the findings. */
export const scopeLines = (evidence: NatsEvidence): string[] => [
  ...wrapped('Sampled:', sampleWords(evidence)),
  ...evidence.notCompared.map((text) => `Not compared: ${text}`),
];

/** Groups the runs that went wrong in the same way at the same stream, bucket, consumer or HTTP method. */
function failureGroups(runs: readonly NatsRunResult[]): NatsRunResult[][] {
  const failed = runs.filter(({ outcome }) => outcome === 'failed');
  const keyOf = ({ type, object }: NatsDifference): string => `${type} ${/^reply|^\S+ [^ .]+/.exec(object)}`;
  // Reports show the first run of a group, and a race has the clearest events.
  const rankOf = ({ fault }: NatsRunResult): number => (fault.id.startsWith('second-instance:race') ? 0 : 1);
  return [...groupBy(failed, ({ differences: [first] }) => keyOf(first!)).values()].map((group) =>
    group.sort((a, b) => rankOf(a) - rankOf(b)),
  );
}

function findingOf(group: readonly NatsRunResult[], replay: ReplayLine): Problem {
  const { fault, differences, events } = group[0]!;
  const omitted = differences.length - MAX_DIFFERENCES;
  const lines = [
    ...differences
      .slice(0, MAX_DIFFERENCES)
      .map(({ type, object, message }) => `${type.replace('-', ' ')}: ${object}: ${message}`),
    ...(omitted > 0 ? [`and ${omitted} more in the JSON report`] : []),
  ];
  const closing = [
    `Replay: ${replay(fault.type === 'none' ? undefined : fault.id)}`,
    ...wrapped('Also with:', idsOf(group.slice(1))),
  ];
  return {
    type: differences[0]!.type,
    message: fault.description,
    cases: group.map(caseOf),
    ...shown(lines, events, closing),
  };
}

function shown(
  differences: readonly string[],
  events: readonly NatsEvent[],
  closing: readonly string[],
): Pick<Problem, 'details' | 'figure'> {
  const width = Math.max(...events.map(({ actor }) => actor.length));
  const lines = events.map(
    ({ actor, text, isFault }, index) =>
      `${isFault ? '!' : ' '}${`${index + 1}`.padStart(3)}  ${actor.padEnd(width)}  ${text}`,
  );
  return {
    details: [...differences, ...lines, ...closing],
    figure: async () => (await import('./nats-figures.tsx')).runDrawing(differences, events, closing),
  };
}

function wrapped(title: string, words: readonly string[]): string[] {
  const lines = words.length > 0 ? [title] : [];
  for (const word of words)
    lines.push(`${lines.at(-1)!.length + word.length < LINE_WIDTH ? lines.pop() : ' '} ${word}`);
  return lines;
}

/** Fault IDs, with the occurrences of one operation joined: `ack-lost:ORDERS:1,3`. */
function compactIds(ids: readonly string[]): string[] {
  return [...groupBy(ids, (id) => id.replace(/\d+$/, ''))].map(
    ([start, all]) => start + all.map((id) => id.slice(start.length)).join(','),
  );
}

const idsOf = (runs: readonly NatsRunResult[]): string[] => compactIds(runs.map(({ fault }) => fault.id));

/** Names the faults that ran, or those that did not if they are fewer. */
function sampleWords({ runs, notSampled }: NatsEvidence): string[] {
  if (notSampled.length === 0) return [];
  return notSampled.length < runs.length ? ['all but', ...compactIds(notSampled)] : idsOf(runs);
}

function summaryOf({ runs, notSampled, seed }: NatsEvidence): string {
  if (runs[0]?.fault.type === 'none') return 'it fails without faults';
  const sample = ` (sampled from ${runs.length + notSampled.length} with seed ${seed})`;
  return totalsOf(runs) + (notSampled.length > 0 ? sample : '');
}
