// Reads the bytes of a request's body, up to a limit.
import type { Readable } from 'node:stream';
import { TroupeError } from '../../schemas/errors.ts';
import type { IncomingMessage } from '../server.ts';
import { http2StreamOf } from '../server-http2.ts';

/** Errors: `BAD_REQUEST`, `TOO_LARGE`. */
export function readBody(request: IncomingMessage, maxBytes: number): Buffer | Promise<Buffer> {
  const encoding = request.headers['content-encoding'] ?? 'identity';
  if (encoding !== 'identity')
    throw new TroupeError('BAD_REQUEST', `unsupported content encoding ${encoding}`);
  const declared = Number(request.headers['content-length'] ?? 0);
  if (declared > maxBytes) throw tooLarge(maxBytes);
  // A small body of HTTP/1.1 arrives with its headers.
  if (declared > 0 && request.readableLength === declared) return request.read() as Buffer;
  // The request of HTTP/2 would only pass the chunks on. Its stream also ends after a reset.
  const stream = http2StreamOf(request);
  const source: Readable = stream ?? request;
  if (source.readableEnded) return Buffer.alloc(0);
  if (source.destroyed || stream?.aborted) throw incomplete();
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let length = 0;
    const onData = (chunk: Buffer) => {
      length += chunk.length;
      if (length <= maxBytes) return void chunks.push(chunk);
      source.off('data', onData).pause();
      chunks.length = 0;
      reject(tooLarge(maxBytes));
    };
    const onClose = () => reject(incomplete());
    source.on('data', onData).on('close', onClose);
    source.on('end', () => {
      source.off('data', onData).off('close', onClose);
      if (stream?.aborted) reject(incomplete());
      else resolve(Buffer.concat(chunks.splice(0)));
    });
  });
}

function incomplete(): TroupeError {
  return new TroupeError('BAD_REQUEST', 'the request body is incomplete');
}

function tooLarge(maxBytes: number): TroupeError {
  return new TroupeError('TOO_LARGE', `Request entity too large: limit is ${maxBytes}`);
}
