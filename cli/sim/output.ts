// Validates the flags of a report.
import { access, constants, mkdir } from 'node:fs/promises';
import { UsageError } from '../errors.ts';
import type { RunFlags } from './flags.ts';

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
