// Calls the functions of a program in another language, with one line of JSON in each direction.
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { waitLimit } from '../load.ts';

const CALL_TIMEOUT_MS = 25_000;

export interface ClientProgram {
  /** Rejects with the program's stack trace. A call that hangs ends the program, and the next call starts it again. */
  call<T>(name: string, ...args: unknown[]): Promise<T>;
  stop(): void;
}

export function clientProgram([program, ...flags]: readonly string[], env: NodeJS.ProcessEnv): ClientProgram {
  function start() {
    const child = spawn(program!, flags, { env });
    const replies = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    const started = { child, replies, stderr: '' };
    child.stderr.on('data', (text) => {
      started.stderr += text;
    });
    return started;
  }
  let running: ReturnType<typeof start> | undefined;
  function stop() {
    running?.child.kill('SIGKILL');
    running = undefined;
  }
  async function call(name: string, ...args: unknown[]) {
    running ??= start();
    const called = running;
    called.child.stdin.write(`${JSON.stringify([name, ...args])}\n`);
    const timer = setTimeout(stop, waitLimit(CALL_TIMEOUT_MS).withinMs);
    const { done, value } = await called.replies.next();
    clearTimeout(timer);
    if (done) {
      const what = running === called ? 'ended the program' : 'did not return';
      stop();
      throw new Error(`${name} ${what}\n${called.stderr}`);
    }
    const { result, error } = JSON.parse(value);
    if (error) throw new Error(`${name} failed: ${error}\n${called.stderr}`);
    return result;
  }
  return { call, stop };
}
