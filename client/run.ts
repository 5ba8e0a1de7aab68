// Runs a command in a container to its end, within limits on time and output.
import type { Clock, Timer } from '../messaging/ports.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import { arrayOf, checkArgument, fields, limit, mapOf, must, ofType, text } from '../schemas/options.ts';
import { VARIABLE_NAME, withSetup } from '../schemas/protocols/command-setup.ts';
import type { Client } from './client.ts';
import { BoundedOutput, isMissingProgram, needing, whyNotExecutable } from './command-output.ts';
import { execInTurn } from './command-queue.ts';
import type { RemoteProcess } from './remote.ts';
import { combineSignals, unlessAborted } from './signals.ts';
import { isStream, startReading } from './started-stream.ts';
import type { RunOptions, RunResult } from './types.ts';

const TIMEOUT_MS = 60_000;
const MAX_OUTPUT_BYTES = 2 ** 20;
/** As in a shell. */
const NO_PROGRAM_EXIT_CODE = 127;
const NOT_EXECUTABLE_EXIT_CODE = 126;

const isWord = (value: unknown): boolean => typeof value === 'string' && !value.includes('\0');
export const isContent = (value: unknown): boolean => typeof value === 'string' || ArrayBuffer.isView(value);

const WORD = must('a string without NUL', isWord);
export const PATH = must('a non-empty string without NUL', (value) => isWord(value) && value !== '');
export const SOURCE = must(
  'a string, a Uint8Array or an async iterable',
  (value) => isContent(value) || isStream(value),
);
export const IN_CONTAINER = {
  container: text,
  signal: must('an AbortSignal', (signal) => signal instanceof AbortSignal),
};
const RUN_OPTIONS = fields<RunOptions>({
  input: SOURCE,
  cwd: PATH,
  env: mapOf(
    WORD,
    must('named with letters, digits and "_", and no digit first', (name) =>
      VARIABLE_NAME.test(String(name)),
    ),
  ),
  timeoutMs: must('a positive number', (value) => typeof value === 'number' && value > 0),
  maxOutputBytes: limit,
  onStdout: ofType('function'),
  onStderr: ofType('function'),
  ...IN_CONTAINER,
});

/** A command did not end within `timeoutMs`, and is killed. It has the code `TIMEOUT`, and the output until then. */
export class CommandTimeoutError extends TroupeError {
  override readonly name: string = 'CommandTimeoutError';
  readonly #output: Omit<RunResult, 'exitCode'>;

  constructor(message: string, output: Omit<RunResult, 'exitCode'>) {
    super('TIMEOUT', message);
    // Not enumerable, so that a logged error does not contain what the command printed.
    this.#output = output;
  }

  get stdout(): string {
    return this.#output.stdout;
  }

  get stderr(): string {
    return this.#output.stderr;
  }

  get truncated(): boolean {
    return this.#output.truncated;
  }
}

export async function runCommand(
  client: Client,
  pod: string,
  words: readonly string[],
  options: RunOptions,
): Promise<RunResult> {
  checkArgument(arrayOf(WORD, 'an array of the program and its arguments'), words, 'run: command');
  checkArgument(PATH, words[0], 'run: command[0]');
  checkArgument(RUN_OPTIONS, options, 'run: options');
  const { container, input, timeoutMs = TIMEOUT_MS, maxOutputBytes = MAX_OUTPUT_BYTES } = options;
  const { command, line } = withSetup(words, options.cwd, options.env ?? {});
  const stdout = new BoundedOutput(maxOutputBytes);
  const stderr = new BoundedOutput(maxOutputBytes);
  const output = (): Omit<RunResult, 'exitCode'> => ({
    stdout: stdout.text,
    stderr: stderr.text,
    truncated: stdout.isTruncated || stderr.isTruncated,
  });
  const ended = new AbortController();
  const { signal, release } = combineSignals(ended.signal, options.signal);
  const fail = (error: unknown): void => ended.abort(error);
  const chunks = startReading(chunksOf(input));
  const onStdout = guarded(options.onStdout, signal, fail);
  const onStderr = guarded(options.onStderr, signal, fail);
  let problem = `did not start within ${timeoutMs} ms: its node or the cluster is busy`;
  const expire = (): void =>
    fail(new CommandTimeoutError(`${JSON.stringify(words[0])} in pod ${pod} ${problem}`, output()));
  const { start, remainingMs, cancel } = countdown(client.raw.requester.clock, timeoutMs, expire);
  const run = async (): Promise<RunResult> => {
    const stdin = input !== undefined || line !== undefined;
    const remote = await execInTurn(client, pod, command, {
      container,
      stdin,
      signal,
      remainingMs,
      onWait: start,
    });
    problem = `did not end within ${timeoutMs} ms`;
    start();
    send(remote, line, chunks, signal).then(() => {
      // Moves virtual time, but not before the input, which may come from a real file, has been read.
      if (!signal.aborted) void client.clock.sleep(timeoutMs, signal);
    }, fail);
    const reads = [stdout.read(remote.stdout, onStdout), stderr.read(remote.stderr, onStderr)];
    await Promise.allSettled(reads);
    // The node has the same deadline, and may reach it first.
    await remote.exit.catch((error: unknown) => hasCode(error, 'TIMEOUT') && expire());
    await Promise.all(reads);
    return { exitCode: await remote.exit, ...output() };
  };
  const explain = async (error: unknown): Promise<RunResult> => {
    const failure = startFailure(error, command[0]!, line !== undefined);
    await onStderr?.(failure.stderr);
    return { ...output(), ...failure };
  };
  try {
    const result = await unlessAborted(run().catch(explain), signal);
    options.signal?.throwIfAborted();
    ended.signal.throwIfAborted();
    return result!;
  } finally {
    cancel();
    ended.abort();
    release();
    chunks.close();
  }
}

/** Only the first `start` counts, and none after `cancel`. */
function countdown(clock: Clock, ms: number, expire: () => void) {
  let timer: Timer | undefined;
  let endsAt: number | undefined;
  return {
    start(): void {
      if (endsAt !== undefined) return;
      endsAt = clock.monotonic() + ms;
      timer = clock.after(ms, expire);
    },
    remainingMs: (): number => (endsAt === undefined ? ms : endsAt - clock.monotonic()),
    cancel(): void {
      endsAt = clock.monotonic();
      timer?.cancel();
    },
  };
}

/** Wraps a callback so that its error goes to `fail`, and it is not called once `signal` is aborted. */
function guarded(callback: RunOptions['onStdout'], signal: AbortSignal, fail: (error: unknown) => void) {
  if (!callback) return undefined;
  return async (part: string): Promise<void> => {
    try {
      if (!signal.aborted) await callback(part);
    } catch (error) {
      fail(error);
    }
  };
}

/** What a shell reports for a program that cannot start. Throws any other error. */
function startFailure(error: unknown, program: string, hasSetup: boolean) {
  const reason = whyNotExecutable(error);
  if (reason) return { exitCode: NOT_EXECUTABLE_EXIT_CODE, stderr: `${program}: ${reason}\n` };
  if (hasSetup || !isMissingProgram(error)) return needing('sh', 'a command with cwd or env')(error);
  return { exitCode: NO_PROGRAM_EXIT_CODE, stderr: `${program}: not found\n` };
}

type Chunk = string | Uint8Array;

async function* chunksOf(input: RunOptions['input']): AsyncGenerator<Chunk> {
  if (typeof input === 'string' || ArrayBuffer.isView(input)) yield input;
  else if (input) yield* input;
}

/** If the source fails, the input is not ended, so that the command does not take a part of it for the whole. */
async function send(
  { stdin }: RemoteProcess,
  line: string | undefined,
  chunks: AsyncIterable<Chunk>,
  signal: AbortSignal,
): Promise<void> {
  // A write fails with its stream, whose error the outputs report.
  const write = (chunk: Chunk): Promise<void> => stdin.write(chunk).catch(() => {});
  if (line !== undefined) await write(line);
  for await (const chunk of chunks) {
    if (signal.aborted) return;
    if (!isContent(chunk))
      throw new TroupeError('BAD_REQUEST', 'run: options.input: must yield strings or bytes');
    await write(chunk);
  }
  await stdin.end();
}
