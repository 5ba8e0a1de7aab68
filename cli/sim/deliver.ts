// How the command of a test tool ends: it prints its report, writes the files, and exits with the code of its verdict.
import { join } from 'node:path';
import type { Command } from 'commander';
import { prepareReportDirectory, REPORT_FILES, writeReport } from '../../lab/reports/files.ts';
import { htmlPage } from '../../lab/reports/html.tsx';
import { junitXml } from '../../lab/reports/junit-xml.ts';
import type { Outcome } from '../../lab/reports/test-error.ts';
import { type Paragraphs, reportParagraphs } from '../../lab/reports/text.ts';
import { type Judgement, VERDICTS } from '../../lab/reports/verdict.ts';
import { collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';
import { documentText } from '../print/output.ts';
import { oneLine } from '../print/table.ts';
import type { Session } from '../session.ts';

export interface ReportFlags {
  readonly report?: string;
  readonly output?: string;
  readonly accept?: string[];
  readonly strict?: boolean;
}

const FORMATS: Record<string, (outcome: Outcome<Judgement>) => string | Promise<string>> = {
  json: ({ result }) => documentText(result, 'json'),
  junit: ({ report }) => junitXml(report),
  html: ({ report }) => htmlPage(report),
};

export const EXIT_CODES_HELP =
  'Exit codes: 0 if it tested and found nothing, 1 if it found something, 2 for invalid input or another error,\n' +
  '3 if something was not tested.';

export function declareVerdictFlags(command: Command, acceptable = 'finding or gap'): Command {
  return command
    .option('--accept <name>', `accept the ${acceptable} with this name; may be repeated`, collectRepeated)
    .option('--strict', 'do not pass if something was not tested (default)')
    .option('--no-strict', 'only warn of what was not tested');
}

/** Call it before the test. `ownFormats` are those that the command prints itself. */
export async function prepareDelivery(
  { output, report }: ReportFlags,
  ownFormats: readonly string[] = [],
): Promise<void> {
  const formats = [...Object.keys(FORMATS), ...ownFormats];
  if (output !== undefined && !formats.includes(output)) {
    const choices = `${formats.slice(0, -1).join(', ')} or ${formats.at(-1)}`;
    throw new UsageError(`invalid argument "${output}" for "--output" flag: must be ${choices}`);
  }
  if (report === undefined) return;
  await prepareReportDirectory(report).catch(({ details }) => {
    throw new UsageError(`invalid argument for "--report" flag: ${details.reason}`);
  });
}

/**
 * Prints `text` unless `--output` names a shared format. Nothing waits after that, so a user's module in this process
 * can be silenced for all of `waiting`. Resolves to the exit code.
 */
export async function deliver(
  session: Session,
  outcome: Outcome<Judgement>,
  { output = '', report: directory }: ReportFlags,
  text: string = paragraphsText(reportParagraphs(outcome.report)),
  waiting = (work: () => Promise<void>): Promise<void> => work(),
): Promise<number> {
  let printed = text;
  await waiting(async () => {
    printed = (await FORMATS[output]?.(outcome)) ?? text;
    if (directory !== undefined) await writeReport(directory, outcome);
  }).finally(() => session.io.stdout.write(printed));
  if (directory !== undefined) session.warn(`Report: ${join(directory, REPORT_FILES.html)}`);
  return VERDICTS[outcome.report.verdict].exitCode;
}

export function paragraphsText(paragraphs: Paragraphs): string {
  return paragraphs
    .filter((lines) => lines.length > 0)
    .map((lines) => `${lines.map(oneLine).join('\n')}\n`)
    .join('\n');
}
