// An HTTP server that takes the place of the APIs that the program calls.
import { createHash } from 'node:crypto';
import { createServer, type Server } from 'node:http';
import { gunzipSync } from 'node:zlib';
import { MAX_PAYLOAD_BYTES, payloadOf } from '../protocol.ts';

export interface HttpCall {
  readonly method: string;
  readonly path: string;
  readonly query: string;
  readonly idempotencyKey?: string;
  readonly data: Buffer;
  /** Whether the client has closed the connection. */
  isAborted(): boolean;
  /** The default body has an `id` that is equal for equal requests. */
  respond(status: number, body?: unknown, encode?: (body: unknown) => Buffer): void;
}

export function httpStandIn(onCall: (call: HttpCall) => void): Server {
  // Closing an idle connection could fail a request, which would be a fault that the run does not report.
  return createServer({ keepAliveTimeout: 0 }, (request, response) => {
    const chunks: Buffer[] = [];
    let sizeBytes = 0;
    request.on('data', (chunk: Buffer) => {
      sizeBytes += chunk.length;
      if (sizeBytes <= MAX_PAYLOAD_BYTES) chunks.push(chunk);
    });
    request.on('end', () => {
      if (sizeBytes > MAX_PAYLOAD_BYTES) {
        response.writeHead(413).end(`the body exceeds ${MAX_PAYLOAD_BYTES} bytes`);
        return;
      }
      const { method = 'GET', url = '/', headers } = request;
      const [path = '/', ...query] = url.split('?');
      const data = decoded(Buffer.concat(chunks), headers['content-encoding']);
      const idempotencyKey =
        (headers['idempotency-key'] ?? headers['x-idempotency-key'])?.toString() || undefined;
      const id = createHash('sha256')
        .update(url)
        .update(idempotencyKey ?? data)
        .digest('hex')
        .slice(0, 12);
      const respond = (status: number, body: unknown = { id }, encode = payloadOf): void => {
        const type = typeof body === 'string' ? 'text/plain' : 'application/json';
        response.statusCode = status;
        response.setHeader('content-type', type).end(encode(body));
      };
      onCall({
        method,
        path,
        query: query.join('?'),
        idempotencyKey,
        data,
        respond,
        isAborted: () => !request.socket.writable,
      });
    });
  });
}

/** A body that is invalid or too large stays as it is. */
function decoded(body: Buffer, encoding: string | undefined): Buffer {
  try {
    return encoding === 'gzip' ? gunzipSync(body, { maxOutputLength: MAX_PAYLOAD_BYTES }) : body;
  } catch {
    return body;
  }
}
