// Formats a check for a terminal: the findings that were measured, each kind once, and one line for the advice.
import type { CheckReport, Finding } from '../../lab/check/findings.ts';
import { byWorkload } from '../../lab/check/summary.ts';
import { checkVerdict, findingLines, newMark } from '../../lab/reports/check-text.ts';
import { oneLine } from '../print/table.ts';

/** With `showsAll`, every finding is printed in full. */
export function terminalReport(report: CheckReport, showsAll = false): string {
  const { findings, accepted, assumptions, warnings, passed } = report;
  const measured = findings.filter(({ advisory }) => showsAll || !advisory);
  const repeatsOf = (finding: Finding): Finding[] =>
    showsAll ? [finding] : measured.filter((one) => kindOf(one) === kindOf(finding));
  const paragraphs = [
    ...byWorkload(measured.filter((finding) => repeatsOf(finding)[0] === finding)).flatMap(
      ([workload, group]) =>
        group.map((finding, index) => [
          ...(index === 0 ? [workload] : []),
          `  ${finding.severity.toUpperCase()} ${finding.id}  ${finding.file}:${finding.line}${newMark(finding)}`,
          ...[...findingLines(finding), ...repeatsOf(finding).slice(1).map(repeatLine)].map(
            (line) => `    ${line}`,
          ),
        ]),
    ),
    [
      ...adviceLine(findings.filter((finding) => !measured.includes(finding))),
      ...accepted.map(({ id, workload, acceptedBy }) => `Accepted: ${id} of ${workload} (${acceptedBy})`),
      ...assumptions.map((assumption) => `Assumed: ${assumption}`),
      ...warnings.map((warning) => `Warning: ${warning}`),
    ],
    [`${passed ? 'PASS' : 'FAIL'}: ${checkVerdict(report)}`],
  ];
  return paragraphs
    .filter((lines) => lines.length > 0)
    .map((lines) => `${lines.map(oneLine).join('\n')}\n`)
    .join('\n');
}

/** Findings repeat each other if they need the same change. */
const kindOf = ({ id, severity, advice, isNew }: Finding): string => `${id} ${severity} ${advice} ${isNew}`;

function repeatLine({ workload, file, line, valuesKey, effect }: Finding, index: number): string {
  return (
    `${(index === 0 ? 'Also in:' : '').padEnd(12)}${workload}  ${file}:${line}` +
    `${valuesKey ? ` (${valuesKey})` : ''}: ${effect}`
  );
}

function adviceLine(advice: readonly Finding[]): string[] {
  const counts = [...new Set(advice.map(({ id }) => id))].map((id) => {
    const { length } = advice.filter((finding) => finding.id === id);
    return length > 1 ? `${id} (${length})` : id;
  });
  return counts.length > 0 ? [`Advice that rests on assumptions, shown by --all: ${counts.join(', ')}`] : [];
}
