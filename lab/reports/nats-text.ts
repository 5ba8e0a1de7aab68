// The wording that the terminal, HTML and JUnit reports of a NATS program share.
import { groupBy } from '../../schemas/group-by.ts';
import type { NatsDifference, NatsReport, NatsRunResult } from '../nats/result.ts';

const MAX_DIFFERENCES = 5;

/** Returns the command line that repeats a run. */
export type ReplayLine = (run: NatsRunResult) => string;

export const differenceLine = ({ type, object, message }: NatsDifference): string =>
  `${type.replace('-', ' ')}: ${object}: ${message}`;

export const runTitle = ({ outcome, fault }: NatsRunResult): string =>
  `${outcome === 'failed' ? 'FAIL' : 'NEVER IDLE'}  ${fault.description}`;

/** Groups the runs that went wrong in the same way at the same stream, bucket, consumer or HTTP method. */
export function failureGroups({ runs }: NatsReport): NatsRunResult[][] {
  const failed = runs.filter(({ outcome }) => outcome === 'failed' || outcome === 'timed-out');
  const keyOf = ({ type, object }: NatsDifference): string => `${type} ${/^reply|^\S+ [^ .]+/.exec(object)}`;
  // Reports show the first run of a group, and a race has the clearest events.
  const rankOf = ({ fault }: NatsRunResult): number => (fault.id.startsWith('second-instance:race') ? 0 : 1);
  return [...groupBy(failed, ({ differences: [first] }) => first && keyOf(first)).values()].map((group) =>
    group.sort((a, b) => rankOf(a) - rankOf(b)),
  );
}

export function differenceLines({ fault, differences }: NatsRunResult): string[] {
  if (fault.id === 'strict') return differences.map(({ message }) => `not verified: ${message}`);
  const omitted = differences.length - MAX_DIFFERENCES;
  return [
    ...differences.slice(0, MAX_DIFFERENCES).map(differenceLine),
    ...(omitted > 0 ? [`and ${omitted} more in the JSON report`] : []),
  ];
}

export function failureLines(run: NatsRunResult, replay: ReplayLine): string[] {
  const width = Math.max(...run.events.map(({ actor }) => actor.length));
  return [
    runTitle(run),
    ...differenceLines(run).map((line) => `      ${line}`),
    ...run.events.map(
      ({ actor, text, isFault }, index) =>
        `    ${isFault ? '!' : ' '}${`${index + 1}`.padStart(3)}  ${actor.padEnd(width)}  ${text}`,
    ),
    `Replay: ${replay(run)}`,
  ];
}

/** Fault IDs, with the occurrences of one operation joined: `ack-lost:ORDERS:1,3`. */
export function compactIds(ids: readonly string[]): string[] {
  return [...groupBy(ids, (id) => id.replace(/\d+$/, ''))].map(
    ([start, all]) => start + all.map((id) => id.slice(start.length)).join(','),
  );
}

export const idsOf = (runs: readonly NatsRunResult[]): string[] =>
  compactIds(runs.flatMap(({ fault }) => (fault.type === 'none' ? [] : fault.id)));

/** The limits of every pass. They say nothing about this program, so they are no warning. */
export const passLimits = ({ verdict }: NatsReport): string[] =>
  verdict === 'passed'
    ? [
        'Only your own --check shows that the results are right. ' +
          'A pass shows that the faults that ran, one at a time, did not change the compared results.',
        'A pass does not cover other messages or timings, a wrong result that all runs share and no check finds, ' +
          'or a long outage unless --only outage ran.',
      ]
    : [];

/** Names the faults that ran, or those that did not if they are fewer. */
export function sampleWords({ runs, notSampled }: NatsReport): string[] {
  if (notSampled.length === 0) return [];
  return notSampled.length < runs.length ? ['all but', ...compactIds(notSampled)] : idsOf(runs);
}

export function natsTotals({ runs: all, notSampled, seed }: NatsReport): string {
  if (all[0]?.fault.id === 'none') return 'the program fails without faults';
  const runs = all.filter(({ fault }) => fault.type !== 'none');
  const gaps = runs.length < all.length ? ', and the strict test has gaps' : '';
  const count = (outcome: string): number => runs.filter((run) => run.outcome === outcome).length;
  const sample =
    notSampled.length > 0 ? ` (sampled from ${runs.length + notSampled.length} with seed ${seed})` : '';
  return `${count('passed')} of ${runs.length} faults passed, ${count('failed')} failed${sample}${gaps}`;
}
