// Formats a check as JUnit XML, with one test case for each experiment on each workload. Only errors fail a case.
import { type CheckReport, type Finding, isFailure } from '../check/findings.ts';
import { findingLines, newMark } from './check-text.ts';
import { escaped } from './junit.ts';

interface Case {
  readonly name: string;
  readonly workload: string;
  readonly findings: Finding[];
  readonly failOn: CheckReport['failOn'];
}

const errorOf = ({ findings, failOn }: Case): Finding | undefined =>
  findings.find((finding) => isFailure(finding, failOn));

export function checkJunit({
  experiments,
  findings,
  accepted,
  assumptions,
  warnings,
  failOn,
}: CheckReport): string {
  const all = [...findings, ...accepted];
  const named = [
    ...experiments,
    ...all.map(({ experiment, workload }) => ({ name: experiment.name, workload })),
  ];
  const cases = [...new Map(named.map((one) => [`${one.workload} ${one.name}`, one])).values()].map(
    ({ name, workload }): Case => ({
      name,
      workload,
      failOn,
      findings: all.filter((finding) => finding.experiment.name === name && finding.workload === workload),
    }),
  );
  const totals = `tests="${cases.length}" failures="${cases.filter(errorOf).length}"`;
  return [
    '<?xml version="1.0" encoding="UTF-8"?>',
    `<testsuites ${totals}>`,
    `  <testsuite name="troupe sim check" ${totals}>`,
    ...cases.map(testCase),
    `    <system-out>${escaped(assumptions.map((text) => `Assumed: ${text}`).join('\n'))}</system-out>`,
    `    <system-err>${escaped(warnings.join('\n'))}</system-err>`,
    '  </testsuite>',
    '</testsuites>\n',
  ].join('\n');
}

function testCase(one: Case): string {
  const start = `    <testcase classname="${escaped(one.workload)}" name="${escaped(one.name)}"`;
  if (one.findings.length === 0) return `${start}/>`;
  const lines = one.findings.flatMap((finding) => {
    const { severity, id, file, line, acceptedBy } = finding;
    return [
      `${acceptedBy ? 'accepted' : severity} ${id} ${file}:${line}${newMark(finding)}`,
      ...findingLines(finding),
    ];
  });
  const text = escaped(lines.join('\n'));
  const error = errorOf(one);
  const body = error
    ? `<failure type="${error.id}" message="${escaped(error.message)}">${text}</failure>`
    : `<system-out>${text}</system-out>`;
  return `${start}>\n      ${body}\n    </testcase>`;
}
