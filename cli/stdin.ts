// The standard input of this process: a terminal, a pipe or a file.
import type { Input } from './io.ts';

export function processInput(): Input {
  return {
    get isTty() {
      return process.stdin.isTTY === true;
    },
    read,
    setRawMode(isRaw) {
      if (process.stdin.isTTY) process.stdin.setRawMode(isRaw);
    },
    size() {
      const { isTTY, columns, rows } = process.stdout;
      return isTTY && columns > 0 && rows > 0 ? { columns, rows } : undefined;
    },
    onResize(listener) {
      process.stdout.on('resize', listener);
      return () => process.stdout.off('resize', listener);
    },
  };
}

/** When reading stops, the stream no longer keeps the process alive. A terminal stays open for the next question. */
async function* read(signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const { stdin } = process;
  const stop = () => stdin.destroy();
  if (signal.aborted) return stop();
  signal.addEventListener('abort', stop);
  if (stdin.isTTY) stdin.ref();
  try {
    for await (const chunk of stdin.iterator({ destroyOnReturn: false })) yield chunk as Buffer;
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    signal.removeEventListener('abort', stop);
    if (stdin.isTTY) stdin.unref();
    else stop();
  }
}
