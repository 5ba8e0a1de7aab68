// Connects a stream to a process: forwards its input, output and terminal size, and returns its exit code. Both
// directions apply backpressure.
import type { ByteStream } from '../../../../messaging/stream/index.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { Process, TerminalSize } from '../../ports/runtime.ts';

const MAX_TERMINAL_SIZE = 65_535;

/** Resolves to the stream's result. The process is closed as soon as the stream ends. */
export async function pumpProcess(stream: ByteStream, running: Process): Promise<{ exitCode: number }> {
  const close = () => running.close();
  stream.signal.addEventListener('abort', close);
  if (stream.signal.aborted) close();
  try {
    const input = pumpInput(stream, running);
    const sizes = pumpSizes(stream, running);
    for (const part of [input, sizes]) part.catch((error: unknown) => stream.fail(error));
    await Promise.all([
      pumpOutput(stream, 'stdout', running.stdout),
      pumpOutput(stream, 'stderr', running.stderr),
    ]);
    return { exitCode: await running.exited };
  } finally {
    stream.signal.removeEventListener('abort', close);
  }
}

async function pumpInput(stream: ByteStream, running: Process): Promise<void> {
  for await (const bytes of stream.read('stdin')) await running.write(bytes);
  // An aborted stream must not be passed on as the end of input.
  if (!stream.signal.aborted) await running.endInput();
}

async function pumpSizes(stream: ByteStream, running: Process): Promise<void> {
  for await (const bytes of stream.read('resize')) running.resize(parseTerminalSize(bytes));
}

async function pumpOutput(
  stream: ByteStream,
  channel: string,
  from: AsyncIterable<Uint8Array>,
): Promise<void> {
  for await (const bytes of from) await stream.write(channel, bytes);
  await stream.closeChannel(channel);
}

function parseTerminalSize(bytes: Uint8Array): TerminalSize {
  let value: Partial<TerminalSize> | null = null;
  try {
    value = JSON.parse(new TextDecoder().decode(bytes)) as Partial<TerminalSize> | null;
  } catch {
    // Reported below.
  }
  const { columns, rows } = value ?? {};
  if (isSize(columns) && isSize(rows)) return { columns, rows };
  throw new TroupeError(
    'BAD_REQUEST',
    'resize: must be {"columns", "rows"} with whole numbers from 1 to 65535',
  );
}

function isSize(value: unknown): value is number {
  return Number.isInteger(value) && (value as number) >= 1 && (value as number) <= MAX_TERMINAL_SIZE;
}
