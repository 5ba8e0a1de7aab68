// Runs a program to completion, with an argument list and without a shell.
import { execFile } from 'node:child_process';
import { systemPath } from './processes.ts';

export interface ProgramResult {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

const RUN_TIMEOUT_MS = 30_000;
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;

/** Never rejects. The exit code is 127 if the program is not found, and 137 if it was killed. */
export function runProgram(
  program: string,
  args: readonly string[],
  input?: string,
  timeoutMs = RUN_TIMEOUT_MS,
): Promise<ProgramResult> {
  return new Promise((resolve) => {
    const env = { ...process.env, PATH: systemPath(), LC_ALL: 'C' };
    const bounds = {
      timeout: timeoutMs,
      killSignal: 'SIGKILL',
      maxBuffer: MAX_OUTPUT_BYTES,
    } as const;
    const child = execFile(program, [...args], { env, ...bounds }, (error, stdout, stderr) => {
      const code = error?.code;
      const exitCode = error === null ? 0 : typeof code === 'number' ? code : code === 'ENOENT' ? 127 : 137;
      resolve({ exitCode, stdout, stderr: code === 'ENOENT' ? `${program}: not found` : stderr });
    });
    child.stdin?.on('error', () => {});
    child.stdin?.end(input ?? '');
  });
}
