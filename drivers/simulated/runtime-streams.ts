// Exec, attach and port forwarding in the simulated runtime. A program reads and writes through pipes with the capacity
// of real ones. It ends when it returns an exit code or its container exits.

import type { Connection, ExecRequest, Process, TerminalSize } from '../../actors/node/ports/runtime.ts';
import { asSimulated, copyBytes } from '../../messaging/bytes.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { withoutSetup } from '../../schemas/protocols/command-setup.ts';
import { SIGKILL_EXIT_CODE, type SimulatedContainer } from './runtime-container.ts';
import { simulatedError } from './runtime-errors.ts';
import type { SimulatedExec } from './runtime-images.ts';
import type { SimulatedProgram } from './runtime-program.ts';

const PIPE_BYTES = 64 * 1024;
const NEWLINE = 0x0a;
const NO_PROGRAMS =
  'a simulated container has no programs and no files: use real containers, or in a test supply results with ' +
  'images[NAME].run.exec of startCluster';

export function execIn(container: SimulatedContainer, { command, tty }: ExecRequest, clock: Clock): Process {
  const { exec } = container.definition.run;
  if (!exec) throw new TroupeError('UNSUPPORTED', NO_PROGRAMS);
  // A test describes the command that its program runs, and not the shell that sets the directory and variables.
  const wrapped = withoutSetup(command);
  const program = programOf(exec(wrapped ?? command) ?? { exitCode: 0 }, clock);
  const afterSetup: SimulatedProgram = (io) => program({ ...io, input: afterFirstLine(io.input) });
  return runProgram(wrapped ? afterSetup : program, { tty, container, isAttached: false });
}

async function* afterFirstLine(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let isPast = false;
  for await (const bytes of input) {
    const start: number = isPast ? 0 : bytes.indexOf(NEWLINE) + 1;
    isPast ||= start > 0;
    if (isPast && start < bytes.length) yield bytes.subarray(start);
  }
}

export function attachTo(container: SimulatedContainer, tty: boolean): Process {
  return runProgram(container.definition.run.attached ?? runUntilKilled, {
    tty,
    container,
    isAttached: true,
  });
}

/** Builds a program with the same output and exit code as an `execSync` of the script. */
function programOf(script: SimulatedExec, clock: Clock): SimulatedProgram {
  if (script.program) return script.program;
  return async ({ write, signal }) => {
    if (script.stdout) await write(script.stdout);
    if (script.stderr) await write(script.stderr, 'stderr');
    if (script.takesMs) await clock.sleep(script.takesMs, signal);
    return script.exitCode;
  };
}

/** Produces no output and runs until it is killed. */
const runUntilKilled: SimulatedProgram = ({ signal }) =>
  new Promise((resolve) => signal.addEventListener('abort', () => resolve(SIGKILL_EXIT_CODE)));

class Pipe implements AsyncIterable<Uint8Array> {
  private chunks: Uint8Array[] = [];
  private bytes = 0;
  private isClosed = false;
  private readonly waiters = new Set<() => void>();

  async write(chunk: Uint8Array): Promise<void> {
    while (this.bytes >= PIPE_BYTES && !this.isClosed) await this.changed();
    if (this.isClosed) return;
    this.chunks.push(asSimulated(copyBytes(chunk)));
    this.bytes += chunk.length;
    this.wake();
  }

  close(): void {
    this.isClosed = true;
    this.wake();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    for (;;) {
      const chunk = this.chunks.shift();
      if (chunk) {
        this.bytes -= chunk.length;
        this.wake();
        yield chunk;
      } else if (this.isClosed) {
        return;
      } else {
        await this.changed();
      }
    }
  }

  private changed(): Promise<void> {
    return new Promise((resolve) => this.waiters.add(resolve));
  }

  private wake(): void {
    const all = [...this.waiters];
    this.waiters.clear();
    for (const wake of all) wake();
  }
}

interface RunOptions {
  readonly tty: boolean;
  readonly container: SimulatedContainer;
  /** The program is the container's main process, whose exit code attached clients do not receive. */
  readonly isAttached: boolean;
}

function runProgram(program: SimulatedProgram, { tty, container, isAttached }: RunOptions): Process {
  const [stdin, stdout, stderr] = [new Pipe(), new Pipe(), new Pipe()];
  const killed = new AbortController();
  const resizes = new Set<() => void>();
  let size: TerminalSize | undefined;
  const closed = new Promise<never>((_resolve, reject) => {
    killed.signal.addEventListener('abort', () => {
      reject(
        simulatedError('other', isAttached ? 'Attach' : 'Exec', 'the connection ended without an exit code'),
      );
    });
  });
  closed.catch(() => {});
  const work = program({
    input: stdin,
    write: (text, to = 'stdout') =>
      (tty || to === 'stdout' ? stdout : stderr).write(typeof text === 'string' ? Buffer.from(text) : text),
    tty,
    size: () => size,
    resized: () => new Promise((resolve) => resizes.add(resolve)),
    signal: killed.signal,
  });
  const ended = container.exited().then(() => (isAttached ? 0 : SIGKILL_EXIT_CODE));
  const exited = Promise.race([work, ended, closed]).finally(() => {
    for (const pipe of [stdin, stdout, stderr]) pipe.close();
  });
  exited.catch(() => {});
  return {
    stdout,
    stderr,
    exited,
    write: (bytes) => stdin.write(bytes),
    endInput: async () => stdin.close(),
    resize(next) {
      size = next;
      for (const notify of resizes) notify();
      resizes.clear();
    },
    close: () => killed.abort(),
  };
}

/** Connects to the container that listens on the port. */
export function connectTo(containers: readonly SimulatedContainer[], port: number): Connection {
  const listens = (one: SimulatedContainer) => one.state === 'running' && one.definition.run.ports?.[port];
  const container = containers.find(listens);
  if (!container) {
    const text = `failed to connect to localhost:${port}: dial tcp4 127.0.0.1:${port}: connect: connection refused`;
    const failed = Promise.reject(simulatedError('other', 'PortForward', text));
    failed.catch(() => {});
    return {
      output: new ClosedPipe(),
      failed,
      write: async () => {},
      end: async () => {},
      close: () => {},
    };
  }
  const program = container.definition.run.ports![port]!;
  const run = runProgram(program, { tty: false, container, isAttached: false });
  const ignore = () => {};
  return {
    output: run.stdout,
    failed: run.exited.then(ignore, ignore),
    write: run.write,
    end: run.endInput,
    close: run.close,
  };
}

class ClosedPipe implements AsyncIterable<Uint8Array> {
  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {}
}
