// Connects a process in a container to this terminal, or to piped input and output, until the process exits.

import type { RemoteProcess } from '../client/index.ts';
import type { Output } from '../daemon/reporting.ts';
import type { Io } from './io.ts';

export interface TerminalPipeOptions {
  readonly stdin: boolean;
  readonly tty: boolean;
}

/** Resolves to the exit code. With a TTY, every key is sent to the process and terminal resizes are forwarded. */
export async function pipeTerminal(
  io: Io,
  remote: RemoteProcess,
  { stdin, tty }: TerminalPipeOptions,
): Promise<number> {
  const finished = new AbortController();
  const sendSize = () => {
    const size = io.stdin.size();
    if (size) remote.resize(size).catch(() => {});
  };
  const stopResize = tty ? io.stdin.onResize(sendSize) : () => {};
  const isRaw = tty && stdin;
  if (isRaw) io.stdin.setRawMode(true);
  try {
    if (tty) sendSize();
    if (stdin) pumpInput(io, remote, finished.signal).catch(() => remote.close());
    await Promise.all([print(remote.stdout, io.stdout), print(remote.stderr, io.stderr)]);
    return await remote.exit;
  } finally {
    finished.abort();
    stopResize();
    if (isRaw) io.stdin.setRawMode(false);
    await remote.close();
  }
}

async function pumpInput(io: Io, remote: RemoteProcess, signal: AbortSignal): Promise<void> {
  for await (const bytes of io.stdin.read(signal)) await remote.stdin.write(bytes);
  if (!signal.aborted) await remote.stdin.end();
}

async function print(from: AsyncIterable<Uint8Array>, to: Output): Promise<void> {
  for await (const bytes of from) {
    to.write(bytes);
    await to.drained();
  }
}
