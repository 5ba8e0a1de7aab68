// What the reports of a NATS program and of an operator share: one case for each fault, and the exits without one.
import type { Outcome, UnexpectedExit } from '../programs/runs.ts';
import type { Problem, TestCase } from './model.ts';

interface Run {
  readonly fault: { readonly id: string; readonly type: string };
  readonly outcome: Outcome;
}

const SKIPPED: Partial<Record<Outcome, string>> = { 'not-reached': 'not reached', 'timed-out': 'never idle' };

export const caseOf = ({ fault, outcome }: Run): TestCase => ({
  group: fault.type,
  name: fault.id,
  skipped: SKIPPED[outcome],
});

export function totalsOf(runs: readonly Run[]): string {
  const count = (outcome: Outcome): number => runs.filter((run) => run.outcome === outcome).length;
  return `${count('passed')} of ${runs.length} faults passed, ${count('failed')} failed`;
}

export const exitFinding = (who: 'program' | 'operator', exit: UnexpectedExit): Problem => ({
  type: 'exit',
  name: `exit:${who}`,
  message: `the ${who} ${exit.ending}, and no fault caused that`,
  details: exit.output ? ['Its last output:', ...exit.output.split('\n').map((line) => `  ${line}`)] : [],
  needsStrict: true,
});
