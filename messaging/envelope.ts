// What every message carries beside its body: header names, and JSON to and from bytes. Bodies are plain JSON, so
// that anyone with a NATS client can read and write them.
import { fromStatus, isStatus, type Status, TroupeError } from '../schemas/errors.ts';
import type { Headers, Message } from './ports.ts';

export const HEADER = {
  /** Identifies the request; every copy has the same. Without a session, it is the idempotency key of a write. */
  id: 'Troupe-Id',
  /** The number of a write in its sender's session; see `session.ts`. */
  session: 'Troupe-Session',
  /** Who sent it: `host/h1`, `node/n1`, `pods.default.web`. */
  from: 'Troupe-From',
  /** From a gateway or host: the already authorized user that it writes for, as a JSON UserInfo. */
  user: 'Troupe-User',
  /** Between hosts: the access check, as URL-encoded JSON, that a limited user's open watch must keep passing. */
  recheck: 'Troupe-Recheck',
  /** The revision of the sender's record: a receiver refuses one lower than it has seen. */
  fence: 'Troupe-Fence',
  /** Between hosts and nodes: counts the machines that have held the node's name. */
  epoch: 'Troupe-Epoch',
  /** Milliseconds from its sending on for which somebody waits for the answer: clocks of machines differ. */
  timeout: 'Troupe-Timeout',
  /** Options of an API verb, a JSON object. */
  options: 'Troupe-Options',
  /** Ends a stream: `ok`, or a Status as JSON. */
  end: 'Troupe-End',
  /** Streams: the number of this message in its direction, from 1. */
  sequence: 'Troupe-Sequence',
  /** Streams: the newest number sent, in a message that has none of its own. */
  last: 'Troupe-Last',
  /** Streams: `<node>.<token>`, where the accepting side goes on once the opening side does. */
  meeting: 'Troupe-Stream',
  /** Streams: which of the stream's channels the bytes are of, such as `stdout`. */
  channel: 'Troupe-Channel',
  /** Streams: `1` when nothing more comes in this channel from this side. */
  close: 'Troupe-Close',
  /** Streams: bytes that each channel takes unread. */
  window: 'Troupe-Window',
  /** Streams: bytes of the channel that have been read in all. */
  credit: 'Troupe-Credit',
  /**
   * Between a gateway and a host. On a request: the gateway accepts batches, which it forwards without decoding. On a
   * batch of a watch, (one event a line): the last resource version. On a batch of a list (an array): its metadata.
   */
  batch: 'Troupe-Batch',
  /** What an apply did: `created`, `configured` or `unchanged`. */
  result: 'Troupe-Result',
  /** Warnings about an accepted request, a JSON list of sentences. */
  warning: 'Troupe-Warning',
  /** To a Service as a subject: the HTTP method; GET without a body, POST with one, when absent. */
  method: 'Troupe-Method',
  /** To a Service as a subject: path and query, instead of what the subject says. */
  path: 'Troupe-Path',
  /** From a Service as a subject: the HTTP status of the answer. */
  status: 'Troupe-Status',
  traceparent: 'traceparent',
  /** The names NATS micro services use for errors. */
  serviceError: 'Nats-Service-Error',
  serviceErrorCode: 'Nats-Service-Error-Code',
} as const;

const decoder = new TextDecoder();

/** Small results share Node's buffer pool, which is much cheaper than an allocation each. Copy them to keep them. */
export function encode(value: unknown): Uint8Array {
  const { buffer, byteOffset, length } = Buffer.from(JSON.stringify(value) ?? '');
  return new Uint8Array(buffer, byteOffset, length);
}

/** Parses JSON; anything else is `BAD_REQUEST`. Empty data is undefined. */
export function decode(data: Uint8Array): unknown {
  if (data.length === 0) return undefined;
  try {
    return JSON.parse(decoder.decode(data));
  } catch {
    // The parser's error quotes the text, which may be a Secret.
    throw new TroupeError('BAD_REQUEST', 'the body of the request is not JSON');
  }
}

/** The answer's value; an answer that is a failed Status is thrown as its TroupeError. */
export function answerOf(message: Message): unknown {
  const value = decode(message.data);
  if (isFailure(value)) throw fromStatus(value);
  return value;
}

export function isFailure(value: unknown): value is Status {
  return isStatus(value) && value.status === 'Failure';
}

/** Bounds of a refusal: it may quote what it refuses, which may be as large as NATS carries. */
const MAX_TEXT = 8_192;
const MAX_CAUSES = 32;

/** The Status of an error, of a size that can be sent whatever it quotes. */
export function statusOf(error: TroupeError): Status {
  const { details: all, ...status } = error.toStatus();
  const { causes, ...others } = all!;
  const shown = causes?.slice(0, MAX_CAUSES).map((cause) => ({
    reason: cause.reason,
    message: cut(cause.message),
    field: cut(cause.field),
  }));
  const small = JSON.stringify(others).length <= MAX_TEXT ? others : { troupeCode: error.code };
  return { ...status, message: cut(error.message), details: { ...small, ...(shown && { causes: shown }) } };
}

function cut(text: string): string {
  return text.length <= MAX_TEXT ? text : `${text.slice(0, MAX_TEXT)}…`;
}

/** Answers with an error, as a Status in the body and as NATS micro services do in headers. */
export function respondError(message: Message, error: TroupeError): void {
  message.respond(encode(statusOf(error)), errorHeaders(error));
}

export function errorHeaders(error: TroupeError): Headers {
  const code = String(error.toStatus().code ?? 500);
  return { [HEADER.serviceError]: oneLine(error.message), [HEADER.serviceErrorCode]: code };
}

/** Any thrown thing as an operating error. */
export function asTroupeError(error: unknown): TroupeError {
  if (error instanceof TroupeError) return error;
  const text = error instanceof Error ? error.message : String(error);
  return new TroupeError('INTERNAL', text, { cause: error });
}

function oneLine(text: string): string {
  return text.replace(/[\r\n]+/g, ' ').slice(0, 512);
}
