// Writes a report to a directory.
import { access, constants, mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { refuse } from '../../schemas/options.ts';
import { htmlPage } from './html.tsx';
import { junitXml } from './junit-xml.ts';
import type { Outcome } from './test-error.ts';
import type { Judgement } from './verdict.ts';

export const REPORT_FILES = { html: 'report.html', json: 'report.json', junit: 'junit.xml' };

/**
 * Call it before the test, so that a wrong path costs no runs, and a test that ends with an error does not leave the
 * pass of an earlier one. Errors: `BAD_REQUEST`.
 */
export async function prepareReportDirectory(directory: string): Promise<void> {
  try {
    await mkdir(directory, { recursive: true });
    await access(directory, constants.W_OK);
    for (const name of Object.values(REPORT_FILES)) await rm(join(directory, name), { force: true });
  } catch (error) {
    refuse('options.report', `cannot write to the directory "${directory}": ${(error as Error).message}`);
  }
}

export async function writeReport(directory: string, { report, result }: Outcome<Judgement>): Promise<void> {
  await writeFile(join(directory, REPORT_FILES.html), await htmlPage(report));
  await writeFile(join(directory, REPORT_FILES.json), `${JSON.stringify(result, undefined, 2)}\n`);
  await writeFile(join(directory, REPORT_FILES.junit), junitXml(report));
}
