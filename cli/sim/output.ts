// Prints a report, and writes its files.
import { access, constants, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { UsageError } from '../errors.ts';
import { documentText } from '../print/output.ts';
import { oneLine } from '../print/table.ts';
import type { Session } from '../session.ts';
import { ERROR_EXIT_CODE, type RunFlags } from './flags.ts';

export const VERDICTS = {
  passed: { word: 'PASS', code: 0 },
  failed: { word: 'FAIL', code: 1 },
  inconclusive: { word: 'INCONCLUSIVE', code: ERROR_EXIT_CODE },
};

/** Validates the output format and the report directory before the run starts. */
export async function prepareOutput(
  { output, report }: RunFlags,
  formats = ['json', 'junit'],
): Promise<void> {
  if (output !== undefined && !formats.includes(output)) {
    const choices = `${formats.slice(0, -1).join(', ')} or ${formats.at(-1)}`;
    throw new UsageError(`invalid argument "${output}" for "--output" flag: must be ${choices}`);
  }
  if (report === undefined) return;
  try {
    await mkdir(report, { recursive: true });
    await access(report, constants.W_OK);
  } catch (error) {
    throw new UsageError(`cannot write to the report directory "${report}": ${(error as Error).message}`);
  }
}

export async function writeReportFiles<T extends object>(
  session: Session,
  { report: directory }: RunFlags,
  report: T,
  { html, junit }: Record<'html' | 'junit', (report: T) => string>,
): Promise<void> {
  if (directory === undefined) return;
  await writeFile(join(directory, 'report.html'), html(report));
  await writeFile(join(directory, 'report.json'), documentText(report, 'json'));
  await writeFile(join(directory, 'junit.xml'), junit(report));
  session.warn(`Report: ${join(directory, 'report.html')}`);
}

export function paragraphsText(paragraphs: readonly (readonly string[])[]): string {
  return paragraphs
    .filter((lines) => lines.length > 0)
    .map((lines) => `${lines.map(oneLine).join('\n')}\n`)
    .join('\n');
}
