// The files of one run's log. The runtime writes to the newest, `0.log`; those before it are `0.log.1`, `0.log.2` and
// so on, numbered in the order in which they were filled, so that a number always means the same lines. A part keeps
// its number when it is put aside: the newest has the number after the largest. Reads only.
import type { Files } from '../../ports/machine.ts';

export interface LogParts {
  /** Numbers of the parts that are there, oldest first. */
  readonly numbers: readonly number[];
  /** That of the file the runtime writes to, whether it is there or not. */
  readonly newest: number;
  readonly hasNewest: boolean;
}

export async function logPartsOf(files: Files, path: string): Promise<LogParts> {
  const slash = path.lastIndexOf('/');
  const name = path.slice(slash + 1);
  const names = await files.list(path.slice(0, slash));
  const aside = names
    .filter((one) => one.startsWith(`${name}.`))
    .map((one) => Number(one.slice(name.length + 1)))
    .filter((number) => Number.isSafeInteger(number) && number > 0)
    .sort((left, right) => left - right);
  const newest = (aside.at(-1) ?? 0) + 1;
  const hasNewest = names.includes(name);
  return { numbers: hasNewest ? [...aside, newest] : aside, newest, hasNewest };
}

/** The file of a part. */
export function partPath(path: string, { newest }: LogParts, number: number): string {
  return number === newest ? path : `${path}.${number}`;
}

/** The run whose log, or a part of it, a file in a container's folder is. */
export function runOfLog(name: string): number | undefined {
  const found = /^(\d+)\.log(\.\d+)?$/.exec(name);
  return found ? Number(found[1]) : undefined;
}
