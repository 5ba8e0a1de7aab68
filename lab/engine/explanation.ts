// Explains a failure in a few lines: the faults and user steps, their consequences, and the violated check.
import { shortDuration } from '../../schemas/time.ts';
import type { StepResult, Violation } from './result.ts';

export interface TimedLine {
  readonly atMs: number;
  readonly text: string;
}

const MAX_STEPS = 12;
const MAX_NAMED_HITS = 3;

export function explain(
  steps: readonly StepResult[],
  violation: Violation,
  chain: readonly TimedLine[] = [],
): string[] {
  const byTime = (left: TimedLine, right: TimedLine): number => left.atMs - right.atMs;
  const causes = steps
    .filter(({ hits }) => hits > 0)
    .map(stepLine)
    .sort(byTime);
  const omitted = causes.length - MAX_STEPS;
  if (omitted > 1)
    causes.splice(0, omitted, { atMs: causes[0]!.atMs, text: `… ${omitted} earlier faults and steps` });
  const verdict = { atMs: violation.atMs, text: `violated ${violation.invariant}: ${violation.message}` };
  const cause = violation.cause ? [{ atMs: violation.atMs, text: `cause: ${violation.cause}` }] : [];
  return [...[...causes, ...chain].sort(byTime), ...cause, verdict].map(
    ({ atMs, text }) => `${shortDuration(atMs).padStart(10)}  ${text}`,
  );
}

function stepLine({ stepId, type, name, isFault, spans, hitCounts }: StepResult): TimedLine {
  const hits = Object.entries(hitCounts).map(([what, count]) => (count > 1 ? `${what} ×${count}` : what));
  const more = hits.length > MAX_NAMED_HITS ? ` and ${hits.length - MAX_NAMED_HITS} more` : '';
  const what = hits.slice(0, MAX_NAMED_HITS).join(', ') + more;
  const text = isFault ? `fault ${type} hit ${what}` : `step ${type} ${what}`;
  return { atMs: spans[0]!.startMs, text: `${text} (${name ?? stepId})` };
}
