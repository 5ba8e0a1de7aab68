// Runs the `docker` or `podman` command. It is the only way into a container besides the published ports, because on
// macOS the container's address and files are in a virtual machine.
import { spawn } from 'node:child_process';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import type { Io } from '../io.ts';

export const PROGRAMS = ['docker', 'podman'] as const;
export type Program = (typeof PROGRAMS)[number];

const PROBE_TIMEOUT_MS = 30_000;
const CALL_TIMEOUT_MS = 180_000;
const MAX_TEXT_LENGTH = 1_048_576;
const PLAIN_OUTPUT = { DOCKER_CLI_HINTS: 'false', BUILDKIT_PROGRESS: 'plain' };

type Reader = (output: Readable) => Promise<void>;

export interface Streams {
  /** `terminal` hands the command this process's standard input. */
  readonly input?: AsyncIterable<Uint8Array> | 'terminal';
  readonly stdout: Reader;
  readonly stderr: Reader;
  /** Terminates the command, but not what it has started in a container. */
  readonly signal?: AbortSignal;
}

export class Engine {
  readonly program: Program;
  readonly #env: Io['env'];

  constructor(program: Program, env: Io['env']) {
    this.program = program;
    this.#env = env;
  }

  /** Resolves to the exit code. Errors: those of `spawn` and of the readers. */
  async stream(args: readonly string[], { input, stdout, stderr, signal }: Streams): Promise<number> {
    const isOnTerminal = input === 'terminal';
    const child = spawn(this.program, args, {
      // The node must have the engine's architecture, because an emulator lacks system calls that containerd needs.
      env: { ...this.#env, ...PLAIN_OUTPUT, DOCKER_DEFAULT_PLATFORM: undefined },
      stdio: [isOnTerminal ? 'inherit' : 'pipe', 'pipe', 'pipe'],
      // In its own process group, a step of a cleanup outlasts Ctrl-C.
      detached: !isOnTerminal,
    });
    const exit = new Promise<number>((resolve, reject) => {
      child.once('error', reject).once('close', (code) => resolve(code ?? 1));
    });
    // The whole group gets the signal, because the command may be a script that forwards none.
    const terminate = () => {
      const { pid, exitCode, signalCode } = child;
      if (pid === undefined || exitCode !== null || signalCode !== null) return;
      orElse(false, () => process.kill(isOnTerminal ? pid : -pid));
    };
    if (signal?.aborted) terminate();
    signal?.addEventListener('abort', terminate);
    // A command that exits early closes the pipe, and its exit code reports the failure.
    if (!isOnTerminal) pipeline(input ?? Readable.from([]), child.stdin!).catch(() => {});
    try {
      return (await Promise.all([exit, stdout(child.stdout!), stderr(child.stderr!)]))[0];
    } finally {
      signal?.removeEventListener('abort', terminate);
      terminate();
    }
  }

  /** Resolves to the output. A `signal` replaces the timeout. Errors: `SETUP`, with the command's message. */
  async call(args: readonly string[], streams: Partial<Streams> = {}): Promise<string> {
    const texts = { stdout: '', stderr: '' };
    const collect = (name: keyof typeof texts) => async (output: Readable) => {
      for await (const text of output.setEncoding('utf8'))
        texts[name] = (texts[name] + text).slice(-MAX_TEXT_LENGTH);
    };
    const { signal = AbortSignal.timeout(CALL_TIMEOUT_MS) } = streams;
    const readers = { stdout: collect('stdout'), stderr: collect('stderr') };
    const code = await this.stream(args, { ...readers, ...streams, signal });
    if (code === 0 && !signal.aborted) return texts.stdout;
    const reason = signal.aborted ? 'it did not respond' : texts.stderr.trim() || `exit code ${code}`;
    throw new TroupeError('SETUP', `"${this.program} ${args[0]}" failed: ${reason}`);
  }

  /** Resolves to undefined only if the engine responds that there is no such object. Errors: `SETUP`. */
  async inspect<T>(type: 'container' | 'volume' | 'image' | 'network', name: string): Promise<T | undefined> {
    try {
      return (JSON.parse(await this.call([type, 'inspect', name])) as T[])[0];
    } catch (error) {
      if (
        /no such (container|volume|image|object|network)|image not known|network (\S+ )?not found/i.test(
          (error as Error).message,
        )
      )
        return undefined;
      throw error;
    }
  }
}

/** Calls `onLine` for each line of a command's output. */
export function eachLine(onLine: (line: string) => void): Reader {
  return async (output) => {
    let rest = '';
    for await (const text of output.setEncoding('utf8')) {
      const lines = `${rest}${text}`.split(/\r?\n/);
      rest = lines.pop()!.slice(-MAX_TEXT_LENGTH);
      for (const line of lines) onLine(line);
    }
    if (rest) onLine(rest);
  };
}

/** The first of `programs` that works. Errors: `SETUP`, which ends with the sentence `alternative`. */
export async function findEngine(
  env: Io['env'],
  programs: readonly Program[],
  alternative: string,
): Promise<Engine> {
  const problems: string[] = [];
  for (const program of programs) {
    const engine = new Engine(program, env);
    try {
      await engine.call(['version'], { signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) });
      return engine;
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      if (code !== 'ENOENT') problems.push(message, remedyFor(program, message));
    }
  }
  if (problems.length === 0)
    problems.push(`there is no ${programs.join(' or ')} command on the PATH: install one.`);
  throw new TroupeError('SETUP', [...problems, alternative].join('\n'));
}

function remedyFor(program: Program, message: string): string {
  if (program === 'podman') return 'Podman cannot be used. On macOS, run "podman machine start".';
  return /permission denied/i.test(message)
    ? 'This user has no access to Docker. Join the group "docker", which is as powerful as root, and log in again.'
    : 'Docker is not running, or cannot be reached. Start it.';
}
