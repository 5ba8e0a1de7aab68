// Formats a check for a terminal: the findings that were measured, each kind once, and one line for the advice.
import type { Finding } from '../../lab/check/findings.ts';
import { byWorkload } from '../../lab/check/summary.ts';
import type { JudgedCheck } from '../../lab/reports/check-outcome.ts';
import { findingLines, findingTitle } from '../../lab/reports/check-text.ts';
import type { Outcome } from '../../lab/reports/test-error.ts';
import { closingParagraphs } from '../../lab/reports/text.ts';
import { paragraphsText } from './deliver.ts';

/** With `showsAll`, every finding is printed in full. */
export function terminalReport({ report, result }: Outcome<JudgedCheck>, showsAll = false): string {
  const { findings, assumptions } = result;
  const measured = findings.filter(({ advisory }) => showsAll || !advisory);
  const repeatsOf = (finding: Finding): Finding[] =>
    showsAll ? [finding] : measured.filter((one) => kindOf(one) === kindOf(finding));
  const paragraphs = [
    ...byWorkload(measured.filter((finding) => repeatsOf(finding)[0] === finding)).flatMap(
      ([workload, group]) =>
        group.map((finding, index) => [
          ...(index === 0 ? [workload] : []),
          `  ${findingTitle(finding)}`,
          ...[...findingLines(finding), ...repeatsOf(finding).slice(1).map(repeatLine)].map(
            (line) => `    ${line}`,
          ),
        ]),
    ),
    [
      ...adviceLine(findings.filter((finding) => !measured.includes(finding))),
      ...assumptions.map((assumption) => `Assumed: ${assumption}`),
    ],
    ...closingParagraphs(report),
  ];
  return paragraphsText(paragraphs);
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
