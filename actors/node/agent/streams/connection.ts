// Copies data between a stream and a connection to a pod. Each direction closes independently, and the stream ends when
// the pod closes its side.

import type { Clock } from '../../../../messaging/ports.ts';
import { ABORTED } from '../../../../messaging/shared-abort.ts';
import type { ByteStream } from '../../../../messaging/stream/index.ts';
import type { Connection } from '../../ports/runtime.ts';

/**
 * How long to wait for a connection error. It arrives on a separate stream, possibly just after the empty data stream
 * has ended.
 */
const REFUSAL_MS = 1_000;

export async function pumpConnection(
  stream: ByteStream,
  connection: Connection,
  clock: Clock,
): Promise<void> {
  const close = () => connection.close();
  stream.signal.addEventListener('abort', close);
  if (stream.signal.aborted) close();
  try {
    pumpUp(stream, connection).catch((error: unknown) => stream.fail(error));
    let hasOutput = false;
    for await (const bytes of connection.output) {
      hasOutput = true;
      await stream.write('data', bytes);
    }
    const waiting = new AbortController();
    const timeout = clock.sleep(hasOutput ? 0 : REFUSAL_MS, waiting.signal);
    await Promise.race([connection.failed, timeout]).finally(() => waiting.abort(ABORTED));
    await stream.closeChannel('data');
  } finally {
    stream.signal.removeEventListener('abort', close);
  }
}

async function pumpUp(stream: ByteStream, connection: Connection): Promise<void> {
  for await (const bytes of stream.read('data')) await connection.write(bytes);
  if (!stream.signal.aborted) await connection.end();
}
