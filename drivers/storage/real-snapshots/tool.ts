// Runs the long programs of a snapshot. They end with the agent, so a new agent never works beside its predecessor's.
import { type ChildProcess, spawn } from 'node:child_process';
import { VolumeProblem } from '../../../actors/node/ports/volumes.ts';
import { systemPath } from '../../../messaging/system/processes.ts';
import { abandon, type ProgramResult } from '../../../messaging/system/programs.ts';

const DEFAULT_TIMEOUT_MS = 24 * 3_600_000;
/** After SIGINT, restic has this long to remove its lock. */
const KILL_AFTER_MS = 10_000;
const MAX_OUTPUT_BYTES = 128 * 2 ** 20;
const MAX_ERROR_LENGTH = 16_384;
const MAX_CAUSE_LENGTH = 600;
const KILLED = 137;

export interface ToolOptions {
  readonly signal: AbortSignal;
  readonly cwd?: string;
  /** The program inherits only PATH from the agent. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  readonly timeoutMs?: number;
  /** Gets the output, which is then not collected. */
  readonly onOutput?: (chunk: Buffer) => void;
}

/** `stdout` has one character for each byte, since a file name need not be UTF-8. Never rejects. */
export function runTool(command: readonly string[], options: ToolOptions): Promise<ProgramResult> {
  const { signal, cwd, env, timeoutMs = DEFAULT_TIMEOUT_MS } = options;
  if (signal.aborted) return Promise.resolve({ exitCode: KILLED, stdout: '', stderr: 'it was cancelled' });
  return new Promise((resolve) => {
    // With the `cwd` of `spawn`, a hung share would block this thread.
    const enter = cwd === undefined ? [] : ['env', '--chdir', cwd];
    const child: ChildProcess = spawn('setpriv', ['--pdeathsig', 'INT', ...enter, ...command], {
      env: { ...env, PATH: systemPath(), LC_ALL: 'C', TZ: 'UTC' },
    });
    let stdout = '';
    let stderr = '';
    let stopReason: string | undefined;
    let timer = setTimeout(() => stop(`it did not finish within ${timeoutMs / 1_000} s`), timeoutMs);
    const stop = (reason: string) => {
      if (stopReason !== undefined) return;
      stopReason = reason;
      clearTimeout(timer);
      if (child.pid !== undefined) child.kill('SIGINT');
      timer = setTimeout(() => {
        void abandon(child);
        finish(null);
      }, KILL_AFTER_MS);
    };
    const cancel = () => stop('it was cancelled');
    signal.addEventListener('abort', cancel);
    // A child has no streams if this process is out of file descriptors.
    child.stdout?.on('data', (chunk: Buffer) => {
      if (options.onOutput) options.onOutput(chunk);
      else if (stdout.length < MAX_OUTPUT_BYTES) stdout += chunk.toString('latin1');
      else stop('its output is too long');
    });
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      stderr = (stderr + text).slice(-MAX_ERROR_LENGTH);
    });
    child.stdin?.on('error', () => {}).end();
    child.on('error', (error) => stop(error.message));
    const finish = (code: number | null) => {
      clearTimeout(timer);
      signal.removeEventListener('abort', cancel);
      if (stopReason === undefined) resolve({ exitCode: code ?? KILLED, stdout, stderr });
      else resolve({ exitCode: KILLED, stdout: '', stderr: `${stopReason}\n${stderr}` });
    };
    child.once('close', finish);
  });
}

/** Returns the output of a program that succeeded. Errors: VolumeProblem with the start of its error text. */
export function outputOf(action: string, result: ProgramResult): string {
  if (result.exitCode === 0) return result.stdout;
  throw new VolumeProblem(`${action} failed: ${causeOf(result)}`);
}

export function causeOf({ exitCode, stderr }: ProgramResult): string {
  const cause = stderr.replaceAll(/[\s\p{Cc}]+/gu, ' ').trim();
  return cause.slice(0, MAX_CAUSE_LENGTH) || `exit code ${exitCode}`;
}
