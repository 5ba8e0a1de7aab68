// Runs an external program without a shell and captures its output. A failure becomes a `SETUP` error with the last
// lines of the program's stderr.
import { execFile } from 'node:child_process';
import { TroupeError } from '../../schemas/errors.ts';

export interface ToolOptions {
  readonly directory?: string;
  /** Default: that of this process. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** The program is terminated after this time. */
  readonly timeoutMs: number;
  /** Terminates the program. */
  readonly signal?: AbortSignal;
}

/** Returns the program's standard output. Throws `SETUP` if it cannot be started, fails or times out. */
export function runTool(program: string, args: readonly string[], options: ToolOptions): Promise<string> {
  return new Promise((resolve, reject) => {
    execFile(
      program,
      args,
      {
        cwd: options.directory,
        timeout: options.timeoutMs,
        signal: options.signal,
        maxBuffer: 16 * 1024 * 1024,
        env: { ...(options.env ?? process.env), LC_ALL: 'C', DEBIAN_FRONTEND: 'noninteractive' },
      },
      (error, stdout, stderr) => {
        if (error === null) return resolve(stdout);
        const stderrTail = stderr.trim().split('\n').slice(-3).join(' ').slice(0, 500);
        const reason = error.killed
          ? `took longer than ${options.timeoutMs} ms`
          : stderrTail || error.message;
        reject(new TroupeError('SETUP', `${program} ${args[0] ?? ''}: ${reason}`, { cause: error }));
      },
    );
  });
}
