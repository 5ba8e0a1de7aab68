// The result type of computer checks, and the port through which they inspect the computer. A check removes whatever
// it creates. The fields of a check are also the JSON output of `troupe doctor`.
import type { DiskLevels } from '../../drivers/pressure/real.ts';

/** `missing`: Troupe cannot run. `warning`: it runs, but the user should be informed. */
export type Verdict = 'ok' | 'warning' | 'missing';

export interface Check {
  readonly name: string;
  readonly verdict: Verdict;
  /** The finding, in one line. */
  readonly found: string;
  /** The suggested fix, if any. */
  readonly cure?: string;
}

/** Access to the computer. */
export interface ComputerProbe {
  /** Returns a file's text, or undefined if it cannot be read. */
  read(path: string): Promise<string | undefined>;
  /** Returns the names in a directory, or an empty list if it cannot be read. */
  list(path: string): Promise<string[]>;
  /** Returns a program's absolute path, or undefined if it is not installed. */
  program(name: string): Promise<string | undefined>;
  /** Runs a program to completion. A missing program yields exit code 127. */
  run(
    program: string,
    args: readonly string[],
    input?: string,
  ): Promise<{ exitCode: number; stdout: string; stderr: string }>;
  /** Returns a file's mode bits, or undefined if it does not exist. */
  mode(path: string): Promise<number | undefined>;
  /** Returns what is known of the file system that holds or would hold `path`. */
  disk(path: string): Promise<DiskLevels>;
  /** Returns true if another program listens on this UDP or TCP port at all addresses. */
  isPortTaken(port: number): Promise<boolean>;
}

/** Returns the first line of a program's error, or undefined if it succeeded. */
export function failureOf({
  exitCode,
  stderr,
}: Awaited<ReturnType<ComputerProbe['run']>>): string | undefined {
  return exitCode === 0 ? undefined : stderr.trim().split('\n', 1)[0] || `exit code ${exitCode}`;
}

export const ok = (name: string, found: string): Check => ({ name, verdict: 'ok', found });
export const warning = (name: string, found: string, fix?: string): Check => ({
  name,
  verdict: 'warning',
  found,
  cure: fix,
});
export const missing = (name: string, found: string, fix: string): Check => ({
  name,
  verdict: 'missing',
  found,
  cure: fix,
});
