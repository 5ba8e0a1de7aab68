// `…/pods/web/portforward`: multiplexes connections to a pod's ports over one SPDY connection. Each forwarded
// connection has two streams with the same request ID, one for data and one for errors.
import { asTroupeError } from '../../messaging/envelope.ts';
import type { SpdyHeaders } from '../../messaging/spdy/headers.ts';
import type { SpdyStream } from '../../messaging/spdy/stream.ts';
import { podOf, type StreamAsked } from './asked.ts';

interface Pair {
  readonly data?: SpdyStream;
  readonly error?: SpdyStream;
}

export class PortForwards {
  private readonly asked: StreamAsked;
  /** The pairs that are still waiting for their second stream, by request ID. */
  private readonly halves = new Map<string, Pair>();

  /** Aborting the request's signal closes all connections. */
  constructor(asked: StreamAsked) {
    this.asked = asked;
  }

  take(stream: SpdyStream, headers: SpdyHeaders): void {
    const { streamtype: type, port: text = '', requestid: id = '' } = headers;
    const port = /^\d{1,5}$/.test(text) ? Number(text) : 0;
    const half = this.halves.get(id) ?? {};
    const isWanted = (type === 'data' || type === 'error') && half[type] === undefined;
    if (!isWanted || port < 1 || port > 65_535) {
      stream.reset();
      return;
    }
    const pair: Pair = { ...half, [type]: stream };
    if (pair.data && pair.error) {
      this.halves.delete(id);
      void this.forward(port, pair.data, pair.error);
    } else {
      this.halves.set(id, pair);
      stream.cut.addEventListener('abort', () => {
        if (this.halves.get(id) !== pair) return;
        this.halves.delete(id);
        stream.ignore();
      });
    }
  }

  /** Never throws. */
  private async forward(port: number, data: SpdyStream, error: SpdyStream): Promise<void> {
    error.ignore();
    try {
      await this.join(port, data);
    } catch (cause) {
      const { message } = asTroupeError(cause);
      void error.write(Buffer.from(message));
    }
    void error.end();
    data.ignore();
    void data.end();
  }

  /** Resolves when the pod closes its side, or the client resets the stream. */
  private async join(port: number, data: SpdyStream): Promise<void> {
    const { client, signal } = this.asked;
    await using connection = await client.portForward(podOf(this.asked), port, { signal });
    const leave = () => void connection.close();
    data.cut.addEventListener('abort', leave);
    if (data.cut.aborted) return;
    const pumpInput = async () => {
      for await (const bytes of data) await connection.write(bytes);
      await connection.end();
    };
    // The read loop below reports any failure.
    pumpInput().catch(() => {});
    for await (const bytes of connection) await data.write(bytes);
  }
}
