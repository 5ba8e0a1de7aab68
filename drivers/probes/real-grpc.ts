// Performs a gRPC health check as one call on a new HTTP/2 connection, which is closed after the response. It does not
// use a gRPC client, whose channels stay open to a server that accepts the connection but never responds.
import { type ClientHttp2Session, connect, constants, type IncomingHttpHeaders } from 'node:http2';
import { dialFailure, formatHostPort, GRPC_FAILURES } from '../../actors/node/ports/probe-errors.ts';
import type { GrpcProbeRequest, GrpcProbeResponse, ProbeFailure } from '../../actors/node/ports/prober.ts';
import type { Clock } from '../../messaging/ports.ts';

const METHOD = '/grpc.health.v1.Health/Check';
const SERVING = ['UNKNOWN', 'SERVING', 'NOT_SERVING', 'SERVICE_UNKNOWN'];
const UNIMPLEMENTED = 12;
/** The gRPC message prefix: a compression flag and a four-byte length. */
const PREFIX_BYTES = 5;
const MAX_RESPONSE_BYTES = 64 * 1024;

export function checkGrpcHealth(
  clock: Clock,
  probe: GrpcProbeRequest,
): Promise<GrpcProbeResponse | ProbeFailure> {
  return new Promise((resolve) => {
    let session: ClientHttp2Session | undefined;
    const finish = (result: GrpcProbeResponse | ProbeFailure) => {
      timer.cancel();
      session?.destroy();
      resolve(result);
    };
    const timer = clock.after(probe.timeoutMs, () => finish({ failure: GRPC_FAILURES.late(probe) }));
    const unreachable = (error: NodeJS.ErrnoException) => {
      // When a connection failure cancels the stream, the original error is the cause.
      const { code, message } = (error.cause ?? error) as NodeJS.ErrnoException;
      finish({ failure: GRPC_FAILURES.unreachable(probe, dialFailure(probe, code, message)) });
    };
    session = connect(`http://${formatHostPort(probe)}`);
    session.on('error', unreachable);
    call(session, probe.service, finish, unreachable);
  });
}

function call(
  session: ClientHttp2Session,
  service: string,
  finish: (result: GrpcProbeResponse | ProbeFailure) => void,
  unreachable: (error: NodeJS.ErrnoException) => void,
): void {
  const stream = session.request({
    [constants.HTTP2_HEADER_METHOD]: 'POST',
    [constants.HTTP2_HEADER_PATH]: METHOD,
    'content-type': 'application/grpc',
    te: 'trailers',
    'user-agent': 'kube-probe/1.34',
  });
  let head: IncomingHttpHeaders = {};
  let tail: IncomingHttpHeaders = {};
  const chunks: Buffer[] = [];
  let size = 0;
  stream.on('response', (headers) => {
    head = headers;
  });
  stream.on('trailers', (headers) => {
    tail = headers;
  });
  stream.on('data', (chunk: Buffer) => {
    size += chunk.length;
    if (size > MAX_RESPONSE_BYTES) finish({ failure: GRPC_FAILURES.other('the response is too large') });
    else chunks.push(chunk);
  });
  stream.on('end', () => {
    if (head[':status'] === undefined) unreachable(new Error('EOF'));
    else finish(parseResponse({ ...head, ...tail }, Buffer.concat(chunks)));
  });
  stream.on('error', unreachable);
  stream.end(frameMessage(encodeRequest(service)));
}

function parseResponse(headers: IncomingHttpHeaders, body: Buffer): GrpcProbeResponse | ProbeFailure {
  const code = Number(headers['grpc-status'] ?? -1);
  const httpStatus = Number(headers[':status']);
  const message = percentDecode(String(headers['grpc-message'] ?? ''));
  if (code === UNIMPLEMENTED || (code < 0 && httpStatus === 404)) {
    return { failure: `${GRPC_FAILURES.unimplemented}: ${message}` };
  }
  if (code !== 0) return { failure: GRPC_FAILURES.other(message || `status ${code}, HTTP ${httpStatus}`) };
  return { serving: SERVING[decodeStatus(body.subarray(PREFIX_BYTES))] ?? 'UNKNOWN' };
}

/** `grpc-message` is percent-encoded, but a server may encode it incorrectly. */
function percentDecode(escaped: string): string {
  try {
    return decodeURIComponent(escaped);
  } catch {
    return escaped;
  }
}

function frameMessage(message: Buffer): Buffer {
  const frame = Buffer.alloc(PREFIX_BYTES + message.length);
  frame.writeUInt32BE(message.length, 1);
  message.copy(frame, PREFIX_BYTES);
  return frame;
}

/** `HealthCheckRequest { string service = 1 }` in protobuf. */
function encodeRequest(service: string): Buffer {
  const text = Buffer.from(service, 'utf8');
  if (text.length === 0) return text;
  const length: number[] = [];
  for (let left = text.length; left > 0; left >>>= 7) length.push((left & 0x7f) | (left > 0x7f ? 0x80 : 0));
  return Buffer.concat([Buffer.from([0x0a, ...length]), text]);
}

/** Decodes `HealthCheckResponse { ServingStatus status = 1 }`. The field is one byte, and is absent if it is 0. */
function decodeStatus(message: Buffer): number {
  return message[0] === 0x08 ? (message[1] ?? 0) : 0;
}
