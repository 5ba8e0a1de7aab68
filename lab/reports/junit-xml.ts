// A report as JUnit XML. A finding is a failure and a gap is an error, so a file without either is a pass.
import { groupBy } from '../../schemas/group-by.ts';
import type { Problem, TestCase } from './model.ts';
import { acceptedText, detailLines } from './text.ts';
import type { JudgedReport } from './verdict.ts';

interface Entry {
  readonly testCase: TestCase;
  readonly element?: 'failure' | 'error';
  readonly problem?: Problem;
}

/** XML 1.0 cannot represent most control characters, even escaped. */
function escaped(text: string): string {
  return text
    .replace(/[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/gu, '\ufffd')
    .replace(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);
}

export function junitXml(report: JudgedReport): string {
  const { title, elapsedMs, findings, gaps, accepted, warnings, notes = [] } = report;
  const entriesOf = (element: Entry['element'], problems: readonly Problem[]): Entry[] =>
    problems.flatMap((problem) => {
      const own = { group: title, name: problem.name ?? problem.type };
      return (problem.cases?.length ? problem.cases : [own]).map((testCase) => ({
        testCase,
        element,
        problem,
      }));
    });
  const entries = [
    ...report.cases.map((testCase): Entry => ({ testCase })),
    ...entriesOf('failure', findings),
    ...entriesOf('error', gaps),
  ];
  const cases = [...groupBy(entries, ({ testCase }) => `${testCase.group}\n${testCase.name}`).values()];
  const count = (element: Entry['element']): number =>
    cases.filter((own) => own.find(({ problem }) => problem)?.element === element).length;
  const time = elapsedMs === undefined ? '' : ` time="${elapsedMs / 1_000}"`;
  const totals = `tests="${cases.length}" failures="${count('failure')}" errors="${count('error')}"${time}`;
  const remarks = [
    ...accepted.map((one) => `Accepted: ${acceptedText(one)}`),
    ...notes.flatMap((group) => group.items.map((item) => `${group.title}: ${item}`)),
  ];
  return [
    '<?xml version="1.0" encoding="UTF-8"?>',
    `<testsuites ${totals}>`,
    `  <testsuite name="${escaped(title)}" ${totals}>`,
    ...cases.map(caseXml),
    `    <system-out>${escaped(remarks.join('\n'))}</system-out>`,
    `    <system-err>${escaped(warnings.join('\n'))}</system-err>`,
    '  </testsuite>',
    '</testsuites>\n',
  ].join('\n');
}

/** A case has one element, which its first problem names. */
function caseXml(entries: readonly Entry[]): string {
  const { group, name, skipped } = entries[0]!.testCase;
  const start = `    <testcase classname="${escaped(group)}" name="${escaped(name)}"`;
  const { element, problem: first } = entries.find(({ problem }) => problem) ?? {};
  if (!first) return skipped ? `${start}><skipped message="${escaped(skipped)}"/></testcase>` : `${start}/>`;
  const lines = entries.flatMap(({ problem }) => (problem ? [problem.message, ...detailLines(problem)] : []));
  const attributes = `type="${escaped(first.type)}" message="${escaped(first.message)}"`;
  return `${start}>\n      <${element} ${attributes}>${escaped(lines.join('\n'))}</${element}>\n    </testcase>`;
}
