// Runs a program to completion, with an argument list and without a shell.
import { type ChildProcess, execFile } from 'node:child_process';
import { systemPath } from './processes.ts';

export interface ProgramResult {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
  /** Set after an abort. A killed program can stay for as long as a file system blocks it. */
  readonly exited?: Promise<unknown>;
}

const RUN_TIMEOUT_MS = 30_000;
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;
const NOT_FOUND = 127;
export const KILLED = 137;

/**
 * Never rejects. The exit code is 127 if the program is not found, and 137 if it was killed or could not start.
 * A timeout kills the program and waits for its exit, because its last system call still takes effect: a killed umount
 * goes on flushing its disk. Only `signal` ends the wait.
 */
export function runProgram(
  program: string,
  args: readonly string[],
  input?: string,
  timeoutMs = RUN_TIMEOUT_MS,
  signal?: AbortSignal,
): Promise<ProgramResult> {
  return new Promise<ProgramResult>((resolve) => {
    const env = { ...process.env, PATH: systemPath(), LC_ALL: 'C' };
    const bounds = { timeout: timeoutMs, killSignal: 'SIGKILL', maxBuffer: MAX_OUTPUT_BYTES } as const;
    const finish = (result: ProgramResult) => {
      signal?.removeEventListener('abort', giveUp);
      resolve(result);
    };
    const child: ChildProcess = execFile(program, [...args], { env, ...bounds }, (error, stdout, stderr) => {
      const code = error === null ? 0 : (error.code ?? KILLED);
      // A timeout discards the unread output, even if the program has just succeeded.
      if (typeof code === 'number' && child.killed)
        finish({ exitCode: KILLED, stdout, stderr: `${program} timed out\n${stderr}`.trim() });
      else if (typeof code === 'number') finish({ exitCode: code, stdout, stderr });
      else if (code === 'ENOENT') finish({ exitCode: NOT_FOUND, stdout, stderr: `${program}: not found` });
      else finish({ exitCode: KILLED, stdout, stderr: stderr || `${program}: ${code}` });
    });
    const giveUp = () =>
      finish({ exitCode: KILLED, stdout: '', stderr: `${program} timed out`, exited: abandon(child) });
    signal?.addEventListener('abort', giveUp);
    child.stdin?.on('error', () => {});
    child.stdin?.end(input ?? '');
  }).catch((error: Error) => ({ exitCode: KILLED, stdout: '', stderr: `${program}: ${error.message}` }));
}

/** Kills the child, and lets this process exit before it. Resolves when the child has exited. */
export function abandon(child: ChildProcess): Promise<unknown> {
  child.kill('SIGKILL');
  for (const stream of child.stdio) stream?.destroy();
  child.unref();
  return new Promise((resolve) => child.once('close', resolve));
}
