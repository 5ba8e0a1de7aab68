// `…/pods/web/portforward`: multiplexes connections to a pod's ports over one SPDY connection. Each forwarded
// connection has two streams with the same request ID, one for data and one for errors.

import type { SpdyHeaders } from '../../drivers/spdy/headers.ts';
import type { SpdyStream } from '../../drivers/spdy/stream.ts';
import { asTroupeError } from '../../messaging/envelope.ts';
import { type PodStreamRequest, podKeyOf } from './stream-request.ts';

interface StreamPair {
  readonly data?: SpdyStream;
  readonly error?: SpdyStream;
}

export class PortForwards {
  private readonly request: PodStreamRequest;
  /** The pairs that are still waiting for their second stream, by request ID. */
  private readonly incomplete = new Map<string, StreamPair>();

  /** Aborting the request's signal closes all connections. */
  constructor(request: PodStreamRequest) {
    this.request = request;
  }

  accept(stream: SpdyStream, headers: SpdyHeaders): void {
    const { streamtype: type, port: text = '', requestid: id = '' } = headers;
    const port = portOf(text);
    const partial = this.incomplete.get(id) ?? {};
    const isWanted = (type === 'data' || type === 'error') && partial[type] === undefined;
    if (!isWanted || port === undefined) {
      stream.reset();
      return;
    }
    const pair: StreamPair = { ...partial, [type]: stream };
    if (pair.data && pair.error) {
      this.incomplete.delete(id);
      void this.forward(port, pair.data, pair.error);
    } else {
      this.incomplete.set(id, pair);
      stream.signal.addEventListener('abort', () => {
        if (this.incomplete.get(id) !== pair) return;
        this.incomplete.delete(id);
        stream.discardInput();
      });
    }
  }

  /** Never throws. */
  private async forward(port: number, data: SpdyStream, error: SpdyStream): Promise<void> {
    error.discardInput();
    try {
      await relayPort(this.request, port, {
        input: data,
        write: (bytes) => data.write(bytes),
        signal: data.signal,
      });
    } catch (cause) {
      const { message } = asTroupeError(cause);
      void error.write(Buffer.from(message));
    }
    void error.end();
    data.discardInput();
    void data.end();
  }
}

/** The client's side of a forwarded connection. */
interface ClientConnection {
  readonly input: AsyncIterable<Uint8Array>;
  write(bytes: Uint8Array): Promise<unknown>;
  /** Aborted when the client resets the connection. */
  readonly signal: AbortSignal;
}

/** Undefined if the text is not a port number. */
export function portOf(text: string): number | undefined {
  const port = /^\d{1,5}$/.test(text) ? Number(text) : 0;
  return port >= 1 && port <= 65_535 ? port : undefined;
}

/** Resolves when the pod closes its side, or the client resets the connection. */
export async function relayPort(
  request: PodStreamRequest,
  port: number,
  { input, write, signal }: ClientConnection,
): Promise<void> {
  await using connection = await request.client.portForward(podKeyOf(request), port, {
    signal: request.signal,
  });
  signal.addEventListener('abort', () => void connection.close());
  if (signal.aborted) return;
  const pumpInput = async () => {
    for await (const bytes of input) await connection.write(bytes);
    await connection.end();
  };
  // The read loop below reports any failure.
  pumpInput().catch(() => {});
  for await (const bytes of connection) await write(bytes);
}
