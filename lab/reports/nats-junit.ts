// Formats the test of a NATS program as JUnit XML, with one test case for each fault.
import type { NatsReport, NatsRunResult } from '../nats/result.ts';
import { escaped, junitDocument } from './junit.ts';
import { differenceLine, failureLines, natsTotals, passLimits, type ReplayLine } from './nats-text.ts';

export function natsJunit(report: NatsReport, replay: ReplayLine): string {
  const { runs, verdict, warnings, notCompared } = report;
  const notes = [...warnings, ...notCompared.map((text) => `Not compared: ${text}`), ...passLimits(report)];
  const count = (outcome: string): number => runs.filter((run) => run.outcome === outcome).length;
  // Without this case, a test in which no fault was reached would be shown as passed.
  const noVerdict =
    verdict === 'inconclusive'
      ? [`    <testcase classname="nats" name="verdict"><error message="${natsTotals(report)}"/></testcase>`]
      : [];
  const errors = count('timed-out') + noVerdict.length;
  const totals = `tests="${runs.length + noVerdict.length}" failures="${count('failed')}" errors="${errors}"`;
  return junitDocument('nats', totals, [...runs.map((run) => testCase(run, replay)), ...noVerdict], notes);
}

function testCase(run: NatsRunResult, replay: ReplayLine): string {
  const {
    fault,
    outcome,
    differences: [first],
  } = run;
  const start = `    <testcase classname="${fault.type}" name="${escaped(fault.id)}"`;
  if (outcome === 'passed') return `${start}/>`;
  if (outcome === 'not-reached') return `${start}><skipped message="not reached"/></testcase>`;
  const text = escaped(failureLines(run, replay).join('\n'));
  const body = first
    ? `<failure type="${first.type}" message="${escaped(differenceLine(first))}">${text}</failure>`
    : `<error message="never idle">${text}</error>`;
  return `${start}>\n      ${body}\n    </testcase>`;
}
