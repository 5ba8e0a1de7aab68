// A report as text, for the terminal and for the message of an error.
import type { Problem } from './model.ts';
import { type JudgedReport, VERDICTS } from './verdict.ts';

/** Each paragraph is a list of lines. */
export type Paragraphs = readonly (readonly string[])[];

export const headlineOf = ({ verdict, title, summary }: JudgedReport): string =>
  `${VERDICTS[verdict].word} ${title}: ${summary}`;

export const acceptanceText = ({ name }: Problem): string[] =>
  name === undefined ? [] : [`If that is intended, add "${name}" to the option accept (--accept).`];

export const detailLines = (problem: Problem): string[] => [
  ...(problem.details ?? []),
  ...acceptanceText(problem),
];

export const acceptedText = ({ name, message }: Problem): string => (name ? `${name}: ${message}` : message);

const problemLines = (label: string, problem: Problem): string[] => [
  `${label}: ${problem.message}`,
  ...detailLines(problem).map((line) => `  ${line}`),
];

export function reportParagraphs(report: JudgedReport): Paragraphs {
  return [...report.findings.map((one) => problemLines('Found', one)), ...closingParagraphs(report)];
}

export const remarkLines = ({ accepted, warnings }: JudgedReport): string[] => [
  ...accepted.map((one) => `Accepted: ${acceptedText(one)}`),
  ...warnings.map((warning) => `Warning: ${warning}`),
];

/** What follows the findings. The last line is the headline. */
export function closingParagraphs(report: JudgedReport): Paragraphs {
  return [
    remarkLines(report),
    report.gaps.flatMap((one) => problemLines('Not tested', one)),
    [headlineOf(report)],
  ].filter((lines) => lines.length > 0);
}

export const reportText = (report: JudgedReport): string =>
  reportParagraphs(report)
    .map((lines) => lines.join('\n'))
    .join('\n\n');
