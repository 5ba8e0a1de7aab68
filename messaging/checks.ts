// Validates subjects, keys, filters, headers and bucket names before anything is sent. The NATS and in-memory adapters
// share these checks, so they reject the same input with the same errors.
import { TroupeError } from '../schemas/errors.ts';
import type { Headers } from './ports.ts';
import { PREFIX } from './subjects.ts';

/** `max_payload` of the servers that Troupe starts: 1 MiB of any text fits, even with every character escaped. */
export const OWN_MAX_PAYLOAD_BYTES = 8 * 1_048_576;

/** A hint to append to a TOO_LARGE message, if a server setting would help. */
export function payloadAdvice(maxPayloadBytes: number): string {
  return maxPayloadBytes < OWN_MAX_PAYLOAD_BYTES ? '; set "max_payload: 8MB" on the NATS servers' : '';
}

/** In characters. Keys and the subjects of facts are derived from subjects, and must fit the limit in bytes too. */
const MAX_SUBJECT = 2_048;
/**
 * NATS closes a connection that sends a line longer than `max_control_line`, by default 4,096 bytes. The line also
 * holds the reply subject, and a key is sent behind a prefix with the name of its bucket.
 */
const MAX_SUBJECT_BYTES = 3_584;
const MAX_KEY_BYTES = 3_072;
/** JetStream's limit for the name of a stream or consumer. */
export const MAX_NAME_BYTES = 255;
/** JetStream's limit for the headers of a stored message. */
export const MAX_STORED_HEADER_BYTES = 65_535;

const KEY = /^[-/_=A-Za-z0-9]+(\.[-/_=A-Za-z0-9]+)*$/;
const FILTER = /^(>|([-/_=A-Za-z0-9]+|\*)(\.([-/_=A-Za-z0-9]+|\*))*(\.>)?)$/;
const BUCKET = /^[A-Za-z0-9_-]+$/;
const SUBJECT = /^[^\s.]+(\.[^\s.]+)*$/;
const WILDCARD = /(^|\.)[*>](\.|$)/;
const HEADER_NAME = /^[!-9;-~]+$/;

/** Errors: `BAD_REQUEST` if the text is longer than this in UTF-8, which is how NATS counts. */
export function checkBytes(what: string, text: string, limitBytes: number): void {
  // A UTF-16 code unit takes at most three bytes.
  if (text.length * 3 <= limitBytes) return;
  const bytes = Buffer.byteLength(text);
  if (bytes > limitBytes)
    throw new TroupeError('BAD_REQUEST', `${what} of ${bytes} bytes exceeds the limit of ${limitBytes}`);
}

export function checkKey(key: string): void {
  checkBytes('a key', key, MAX_KEY_BYTES);
  if (!KEY.test(key)) throw new TroupeError('BAD_REQUEST', `"${key}" is not a valid key`);
}

export function checkFilter(filter: string): void {
  checkBytes('a key filter', filter, MAX_KEY_BYTES);
  if (!FILTER.test(filter)) throw new TroupeError('BAD_REQUEST', `"${filter}" is not a valid key filter`);
}

export function checkBucketName(name: string): void {
  checkBytes('a bucket name', name, MAX_NAME_BYTES - 'KV_'.length);
  if (!BUCKET.test(name)) throw new TroupeError('BAD_REQUEST', `"${name}" is not a valid bucket name`);
}

/** Validates a subject to publish to: no wildcards, and not so long that the server would close the connection. */
export function checkSubject(subject: string): void {
  if (subject.length > MAX_SUBJECT) {
    const text = `a subject of ${subject.length} characters exceeds the limit of ${MAX_SUBJECT}`;
    throw new TroupeError('BAD_REQUEST', text);
  }
  checkBytes('a subject', subject, MAX_SUBJECT_BYTES);
  if (!isPlain(subject)) {
    throw new TroupeError('BAD_REQUEST', `"${subject}" is not a valid subject to publish to`);
  }
}

function isPlain(subject: string): boolean {
  return (
    SUBJECT.test(subject) && !((subject.includes('*') || subject.includes('>')) && WILDCARD.test(subject))
  );
}

/** Leaves room for a suffix on a reply subject, such as `.cancel`. */
const MAX_REPLY_BYTES = MAX_SUBJECT - 64;

/**
 * Returns the reply subject, or undefined if there is none or it is unsafe. The requester chooses this subject, but
 * this process publishes to it. A reply must not become a request to the server (`$JS.API.…` executes whatever it
 * receives) or to one of Troupe's own subjects.
 */
export function safeReplySubject(subject: string | undefined): string | undefined {
  if (!subject || Buffer.byteLength(subject) > MAX_REPLY_BYTES || !isPlain(subject)) return undefined;
  return subject.startsWith('$') || subject.startsWith(`${PREFIX}.`) ? undefined : subject;
}

/** Validates a subject to subscribe to: `*` matches one token, and a trailing `>` matches the rest. */
export function checkPattern(pattern: string): void {
  checkBytes('a subject', pattern, MAX_SUBJECT_BYTES);
  if (!SUBJECT.test(pattern) || /(^|\.)>\./.test(pattern)) {
    throw new TroupeError('BAD_REQUEST', `"${pattern}" is not a valid subject to subscribe to`);
  }
}

export function checkHeaders(headers: Headers): void {
  for (const name in headers) {
    if (HEADER_NAME.test(name) && !/[\r\n]/.test(headers[name]!)) continue;
    throw new TroupeError('BAD_REQUEST', `header "${name}" cannot be sent`);
  }
}

/** The bytes of a message that count against the limit. */
export function sizeBytes(data: Uint8Array, headers: Headers | undefined): number {
  if (!headers) return data.length;
  let size = data.length + 12;
  for (const name in headers) size += name.length + Buffer.byteLength(headers[name]!) + 4;
  return size;
}

export function checkSize(
  data: Uint8Array,
  headers: Headers | undefined,
  limitBytes: number,
  what: string,
): void {
  // A UTF-16 code unit takes at most three bytes, so most messages need no exact count.
  let mostBytes = data.length + 12;
  for (const name in headers) mostBytes += name.length + 3 * headers[name]!.length + 4;
  if (mostBytes <= limitBytes) return;
  const size = sizeBytes(data, headers);
  if (size <= limitBytes) return;
  throw new TroupeError(
    'TOO_LARGE',
    `${what}: ${size} bytes exceed the NATS payload limit of ${limitBytes}${payloadAdvice(limitBytes)}`,
  );
}
