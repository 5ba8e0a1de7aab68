// `…/pods/web/portforward`: multiplexes connections to a pod's ports over one SPDY connection. Each forwarded
// connection has two streams with the same request ID, one for data and one for errors.

import { PodStreams } from '../../client/pod-streams.ts';
import { RemoteConnection } from '../../client/remote.ts';
import type { SpdyHeaders } from '../../drivers/spdy/headers.ts';
import type { SpdyStream } from '../../drivers/spdy/stream.ts';
import { asTroupeError, HEADER } from '../../messaging/envelope.ts';
import { type PodStreamRequest, podKeyOf } from './stream-request.ts';

export type PortDialer = (port: number) => Promise<RemoteConnection>;

/** Finds the pod once for a session, whose connections then never reach a pod that replaces it. Errors: `NOT_FOUND`. */
export async function portDialerOf(request: PodStreamRequest): Promise<PortDialer> {
  const { client, namespace, name, signal } = request;
  const { metadata } = await client.get('pods', podKeyOf(request));
  const streams = new PodStreams(client.raw.requester);
  const id = { plural: 'pods', namespace, name };
  const headers = { [HEADER.objectUid]: metadata.uid! };
  return async (port) =>
    new RemoteConnection(await streams.open('portforward', id, { port }, signal, headers));
}

/** The first stream of a pair. The connection opens while the client waits for the reply, and opens the second. */
interface FirstStream {
  readonly stream: SpdyStream;
  readonly type: string;
  readonly port: number;
  readonly opening: Promise<RemoteConnection>;
}

export class PortForwards {
  private readonly dial: PortDialer;
  /** By request ID. */
  private readonly incomplete = new Map<string, FirstStream>();

  constructor(dial: PortDialer) {
    this.dial = dial;
  }

  accept(stream: SpdyStream, headers: SpdyHeaders): void {
    const { streamtype: type, port: text = '', requestid: id = '' } = headers;
    const port = portOf(text);
    const first = this.incomplete.get(id);
    const fitsFirst = !first || (first.type !== type && first.port === port);
    if ((type !== 'data' && type !== 'error') || port === undefined || !fitsFirst) {
      stream.reset();
    } else if (first) {
      this.incomplete.delete(id);
      if (type === 'data') void this.forward(first.opening, stream, first.stream);
      else void this.forward(first.opening, first.stream, stream);
    } else {
      const opening = this.dial(port);
      const opened = opening.catch(() => undefined);
      this.incomplete.set(id, { stream, type, port, opening });
      stream.signal.addEventListener('abort', () => {
        if (this.incomplete.get(id)?.stream !== stream) return;
        this.incomplete.delete(id);
        stream.discardInput();
        void opened.then((connection) => connection?.close());
      });
    }
  }

  /** Never throws. */
  private async forward(
    opening: Promise<RemoteConnection>,
    data: SpdyStream,
    error: SpdyStream,
  ): Promise<void> {
    error.discardInput();
    try {
      await relayPort(opening, {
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
  opening: Promise<RemoteConnection>,
  { input, write, signal }: ClientConnection,
): Promise<void> {
  await using connection = await opening;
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
