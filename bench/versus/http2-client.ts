// An HTTP/2 client that uses connections as client-go does: requests share one until it is full or the server has sent
// GOAWAY, and a request that the server has refused without processing it is repeated.
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
} from 'node:http2';
import type { SecureContext } from 'node:tls';

/** What both kube-apiserver and Troupe allow on a connection. */
const MAX_STREAMS = 100;
const MAX_ATTEMPTS = 7;
/** The windows of client-go. Node's default of 64 KiB would slow large responses down. */
const STREAM_WINDOW_BYTES = 2 ** 22;
const CONNECTION_WINDOW_BYTES = 2 ** 30;

export interface Http2Response extends ClientHttp2Stream {
  readonly statusCode: number;
  readonly headers: IncomingHttpHeaders;
}

export class Http2Client {
  readonly #url: string;
  readonly #secureContext: SecureContext;
  readonly #streams = new Map<ClientHttp2Session, Set<ClientHttp2Stream>>();

  constructor(url: string, secureContext: SecureContext) {
    this.#url = url;
    this.#secureContext = secureContext;
  }

  /** Resolves when the headers of the response have arrived. */
  async request(
    method: string,
    path: string,
    headers: OutgoingHttpHeaders = {},
    body?: string,
  ): Promise<Http2Response> {
    // Not retry(): the stream's code decides, and the next connection needs no delay.
    for (let attempt = 1; ; attempt += 1) {
      const stream = this.#open({ ':method': method, ':path': path, ...headers }, body);
      try {
        return await responseOf(stream);
      } catch (error) {
        if (stream.rstCode !== constants.NGHTTP2_REFUSED_STREAM || attempt === MAX_ATTEMPTS) throw error;
      }
    }
  }

  close(): void {
    for (const session of this.#streams.keys()) session.destroy();
  }

  #open(headers: OutgoingHttpHeaders, body: string | undefined): ClientHttp2Stream {
    const session = this.#sessionWithRoom();
    const streams = this.#streams.get(session)!;
    const stream = session.request(headers, { endStream: !body });
    streams.add(stream);
    stream.once('close', () => streams.delete(stream));
    if (body) stream.end(body);
    return stream;
  }

  #sessionWithRoom(): ClientHttp2Session {
    for (const [session, { size }] of this.#streams)
      if (!session.closed && !session.destroyed && size < MAX_STREAMS) return session;
    const session = connect(this.#url, {
      secureContext: this.#secureContext,
      settings: { initialWindowSize: STREAM_WINDOW_BYTES },
      maxSessionMemory: 1_000,
      maxHeaderListPairs: 2_000,
    });
    this.#streams.set(session, new Set());
    // Its streams report the error.
    session.on('error', () => {});
    session.once('connect', () => session.destroyed || session.setLocalWindowSize(CONNECTION_WINDOW_BYTES));
    return session.once('close', () => this.#streams.delete(session));
  }
}

function responseOf(stream: ClientHttp2Stream): Promise<Http2Response> {
  return new Promise((resolve, reject) => {
    const onClose = (): void => reject(new Error(`the stream was closed with code ${stream.rstCode}`));
    stream.on('error', reject).once('close', onClose);
    stream.once('response', (headers) => {
      stream.off('close', onClose);
      resolve(Object.assign(stream, { statusCode: headers[':status']!, headers }));
    });
  });
}
