// Runs a command in a container to its end, within limits on time and output.
import { TroupeError } from '../schemas/errors.ts';
import { arrayOf, checkArgument, fields, limit, mapOf, must, text } from '../schemas/options.ts';
import { VARIABLE_NAME, withSetup } from '../schemas/protocols/command-setup.ts';
import type { Client } from './client.ts';
import { BoundedOutput, isMissingProgram, needing, whyNotExecutable } from './command-output.ts';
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
  ...IN_CONTAINER,
});

/** A command ran for longer than `timeoutMs`, and is killed. It has the code `TIMEOUT`, and the output until then. */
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
  const run = async (): Promise<number> => {
    const stdin = input !== undefined || line !== undefined;
    const remote = await client.exec(pod, command, { container, stdin, signal });
    const message = `${JSON.stringify(words[0])} in pod ${pod} did not end within ${timeoutMs} ms`;
    const expire = (): void => fail(new CommandTimeoutError(message, output()));
    const timer = client.raw.requester.clock.after(timeoutMs, expire);
    send(remote, line, chunks, signal).then(() => {
      // Moves virtual time, but not before the input, which may come from a real file, has been read.
      if (!signal.aborted) void client.clock.sleep(timeoutMs, signal);
    }, fail);
    try {
      await Promise.all([stdout.read(remote.stdout), stderr.read(remote.stderr)]);
      return await remote.exit;
    } finally {
      timer.cancel();
    }
  };
  try {
    const exitCode = await unlessAborted(run(), signal);
    signal.throwIfAborted();
    return { exitCode: exitCode!, ...output() };
  } catch (error) {
    options.signal?.throwIfAborted();
    ended.signal.throwIfAborted();
    const reason = whyNotExecutable(error);
    if (reason)
      return { ...output(), exitCode: NOT_EXECUTABLE_EXIT_CODE, stderr: `${command[0]}: ${reason}\n` };
    if (line !== undefined || !isMissingProgram(error))
      return needing('sh', 'a command with cwd or env')(error);
    return { ...output(), exitCode: NO_PROGRAM_EXIT_CODE, stderr: `${words[0]}: not found\n` };
  } finally {
    ended.abort();
    release();
    chunks.close();
  }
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
