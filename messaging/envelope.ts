// The message format: header names, JSON encoding and error replies. Bodies are plain JSON, so that any NATS client can
// read and write them.
import { fromStatus, isStatus, type Status, TroupeError } from '../schemas/errors.ts';
import type { Headers, Message } from './ports.ts';

export const HEADER = {
  /**
   * Identifies the request, and is the same in every retry. Without a session, it is the idempotency key of a write.
   */
  id: 'Troupe-Id',
  /** On an event: Troupe has generated its idempotency key, and repeats it only briefly. */
  generatedId: 'Troupe-Generated-Id',
  /** On an event from `app.handler()`: its actor refuses it if it calls an internal method. */
  public: 'Troupe-Public',
  /** On an event from `app.handler()` that has a key and no caller: the digest of the sender's credentials. */
  credentials: 'Troupe-Credentials',
  /** The number of a write in its sender's session; see `session.ts`. */
  session: 'Troupe-Session',
  /** The sender: `host/h1`, `node/n1`, `pods.default.web`. */
  from: 'Troupe-From',
  /** A percent-encoded ID that a subject of the `actor` family cannot contain. */
  actorId: 'Troupe-Actor-Id',
  /** From a gateway or host: the already authorized user that it writes for, as a JSON UserInfo. */
  user: 'Troupe-User',
  /** The end user who sends an event, as a JSON string (caller.ts). */
  caller: 'Troupe-Caller',
  /** Between hosts: the access check, as URL-encoded JSON, that a limited user's open watch must keep passing. */
  recheck: 'Troupe-Recheck',
  /** Between hosts: the flow and priority level of a limited user's request, as URL-encoded JSON. */
  flow: 'Troupe-Flow',
  /** Between hosts: what an actor must match when a bulk operation's request is applied, as JSON. */
  condition: 'Troupe-Condition',
  /** The revision of the sender's record. A receiver rejects a lower one than it has already seen. */
  fence: 'Troupe-Fence',
  /** Between hosts and nodes: incremented each time another computer takes over the node's name. */
  epoch: 'Troupe-Epoch',
  /** How many milliseconds the sender waits for the reply. It is a duration because clocks differ between computers. */
  timeout: 'Troupe-Timeout',
  /** On `exec`: the node kills the command after this many milliseconds. */
  commandTimeout: 'Troupe-Command-Timeout',
  /**
   * On `portforward`: `address` dials only the pod's address. An agent of 0.11 ignores it and tries the loopback first,
   * whereas a host of 0.11 would refuse an option in the body.
   */
  dial: 'Troupe-Dial',
  /** On a stream request: the UID that the object must have. A host of 0.11 ignores it. */
  objectUid: 'Troupe-Object-Uid',
  /** Options of an API verb, a JSON object. */
  options: 'Troupe-Options',
  /** Ends a stream: `ok`, or a Status as JSON. */
  end: 'Troupe-End',
  /** Streams: the number of this message in its direction, from 1. */
  sequence: 'Troupe-Sequence',
  /** Streams: the last sequence number sent, in a message that has no number of its own. */
  last: 'Troupe-Last',
  /**
   * Streams: the rendezvous ID, `<node>.<token>`, which identifies the subjects that both sides switch to after the
   * stream opens.
   */
  rendezvous: 'Troupe-Stream',
  /** Streams: the channel that the bytes belong to, such as `stdout`. */
  channel: 'Troupe-Channel',
  /** Streams: `1` when the sender closes this channel. */
  close: 'Troupe-Close',
  /** Streams: the flow-control window, in unread bytes per channel. */
  window: 'Troupe-Window',
  /** Streams: the total number of bytes read from the channel. */
  credit: 'Troupe-Credit',
  /**
   * Between a gateway and a host. On a request: the gateway accepts batches, which it forwards without decoding. A list
   * can name their form (batch-form.ts). On a watch batch (one event per line): the last resource version. On a list
   * batch: the list's metadata, and the `form` if it was named. On the reply to a get or a write (one object): its
   * resource version. On the list of kinds: `0`.
   */
  batch: 'Troupe-Batch',
  /** `return=minimal` on `send` or `ask`: the reply has no object, so the event can share a commit with later ones. */
  prefer: 'Prefer',
  /** On the reply to an event: the client may send further events of this kind straight to their mailboxes. */
  route: 'Troupe-Route',
  /** Beside `Troupe-Route`, without a cluster: the address of each shard's owner (replica-address.ts). */
  owners: 'Troupe-Owners',
  /** Between replicas: the reply subject of a forwarded mailbox message. */
  replyTo: 'Troupe-Reply-To',
  /** On the reply to a message from an outbox: what the receiver has stored, as `named`, `acked` or `unstored`. */
  delivery: 'Troupe-Delivery',
  /** The result of an apply: `created`, `configured` or `unchanged`. */
  result: 'Troupe-Result',
  /** On the object that answers an `ask` or a `wait`: its record's revision, which can be later than its own. */
  revision: 'Troupe-Revision',
  /** Warnings about an accepted request, as a JSON array of strings. */
  warning: 'Troupe-Warning',
  /** On a request to a Service's subject: the HTTP method. Defaults to GET without a body and POST with one. */
  method: 'Troupe-Method',
  /** On a request to a Service's subject: the path and query, overriding the path in the subject. */
  path: 'Troupe-Path',
  /** On a reply from a Service's subject: the HTTP status. */
  status: 'Troupe-Status',
  traceparent: 'traceparent',
  /** The names NATS micro services use for errors. */
  serviceError: 'Nats-Service-Error',
  serviceErrorCode: 'Nats-Service-Error-Code',
} as const;

const decoder = new TextDecoder();

/** Small results share Node's buffer pool, which is much cheaper than an allocation each. Copy them to keep them. */
export function encode(value: unknown): Uint8Array {
  return encodeText(JSON.stringify(value) ?? '');
}

/** Like {@link encode}, for text that is JSON already. */
export function encodeText(json: string): Uint8Array {
  const { buffer, byteOffset, length } = Buffer.from(json);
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

/** Decodes a reply. A failed Status is thrown as its TroupeError. */
export function decodeReply(message: Message): unknown {
  const value = decode(message.data);
  if (isFailure(value)) throw fromStatus(value);
  return value;
}

export function isFailure(value: unknown): value is Status {
  return isStatus(value) && value.status === 'Failure';
}

/**
 * Size limits of an error reply. An error can quote the rejected input, which can be as large as the NATS payload
 * limit.
 */
const MAX_TEXT = 8_192;
const MAX_CAUSES = 32;

/** Converts an error to a Status, truncated so that it always fits in a message. */
export function statusOf(error: TroupeError): Status {
  const { details: all, ...status } = error.toStatus();
  const { causes, ...others } = all!;
  const shown = causes?.slice(0, MAX_CAUSES).map((cause) => ({
    reason: cause.reason,
    message: truncate(cause.message),
    field: truncate(cause.field),
  }));
  const small = JSON.stringify(others).length <= MAX_TEXT ? others : { troupeCode: error.code };
  return {
    ...status,
    message: truncate(error.message),
    details: { ...small, ...(shown && { causes: shown }) },
  };
}

function truncate(text: string): string {
  return text.length <= MAX_TEXT ? text : `${text.slice(0, MAX_TEXT)}…`;
}

/** Replies with an error: a Status in the body, and the NATS micro error headers. */
export function respondError(message: Message, error: TroupeError): void {
  message.respond(encode(statusOf(error)), errorHeaders(error));
}

export function errorHeaders(error: TroupeError): Headers {
  const code = String(error.toStatus().code ?? 500);
  return { [HEADER.serviceError]: oneLine(error.message), [HEADER.serviceErrorCode]: code };
}

/** Converts any thrown value to a TroupeError. */
export function asTroupeError(error: unknown): TroupeError {
  if (error instanceof TroupeError) return error;
  const text = error instanceof Error ? error.message : String(error);
  return new TroupeError('INTERNAL', text, { cause: error });
}

function oneLine(text: string): string {
  return text.replace(/[\r\n]+/g, ' ').slice(0, 512);
}

/**
 * The body of the response to an `ask` whose event has a declared reply. The wrapper keeps a user's value from being
 * taken for an object or a Status.
 */
export interface Reply {
  readonly kind: 'Reply';
  readonly value?: unknown;
  /** The value is the ticket of an `ask` with `until`. */
  readonly isTicket?: true;
}

/** The value of the header `Prefer` for an event whose sender needs no body, as in RFC 7240. */
export const MINIMAL_REPLY = 'return=minimal';
/** The value of the header `Prefer` for a call whose sender confirms its error (client/confirm-error.ts). */
export const CONFIRMS_ERROR = 'confirm=error';

export function isReply(body: unknown): body is Reply {
  return (body as Reply | undefined)?.kind === 'Reply' && !('metadata' in (body as object));
}
