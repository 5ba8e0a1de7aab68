// Lists the files of one run's log. The runtime writes to `0.log`. Rotated files are `0.log.1`, `0.log.2` and so on,
// oldest first, so a number always refers to the same lines. The current file has the next free number and keeps it
// when it is rotated.
import type { Files } from '../../ports/computer.ts';

export interface LogParts {
  /** Numbers of the existing parts, oldest first. */
  readonly numbers: readonly number[];
  /** The number of the file that the runtime writes to, whether or not it exists. */
  readonly newest: number;
  readonly hasNewest: boolean;
}

export async function listLogParts(files: Pick<Files, 'list'>, path: string): Promise<LogParts> {
  const slash = path.lastIndexOf('/');
  const name = path.slice(slash + 1);
  const names = await files.list(path.slice(0, slash));
  const rotated = names
    .filter((one) => one.startsWith(`${name}.`))
    .map((one) => Number(one.slice(name.length + 1)))
    .filter((number) => Number.isSafeInteger(number) && number > 0)
    .sort((left, right) => left - right);
  const newest = (rotated.at(-1) ?? 0) + 1;
  const hasNewest = names.includes(name);
  return { numbers: hasNewest ? [...rotated, newest] : rotated, newest, hasNewest };
}

/** The file path of a part. */
export function partPath(path: string, { newest }: LogParts, number: number): string {
  return number === newest ? path : `${path}.${number}`;
}

/** The attempt number in a log file's name, or undefined for other files. */
export function attemptOfLogFile(name: string): number | undefined {
  const found = /^(\d+)\.log(\.\d+)?$/.exec(name);
  return found ? Number(found[1]) : undefined;
}
