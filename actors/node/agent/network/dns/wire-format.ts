// Operations on the DNS wire format that work for any record type: finding record boundaries, reading and reducing
// TTLs, and truncating. The functions are pure and throw on a malformed message. In `FLAG`, `desired` and `available`
// are the recursion flags RD and RA.
import { copyBytes } from '../../../../../messaging/bytes.ts';

export const HEADER_BYTES = 12;
export const FLAG = {
  response: 0x8000,
  truncated: 0x0200,
  desired: 0x0100,
  available: 0x0080,
  checkingDisabled: 0x0010,
};
export const OPT = 41;
export const SOA = 6;
const POINTER = 0xc0;
const QUESTION_POINTER = 0xc000 | HEADER_BYTES;
const COUNTS_OFFSET = 4;

export type Section = 0 | 1 | 2;

/** The offsets of one record in a message. `section` is 0 for answers, 1 for authorities and 2 for additionals. */
export interface RecordOffsets {
  readonly section: Section;
  readonly type: number;
  readonly start: number;
  /** The offset after the record's name. */
  readonly nameEnd: number;
  readonly ttlAt: number;
  readonly dataAt: number;
  readonly end: number;
}

export const dataViewOf = (bytes: Uint8Array) =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);

/** Whether the TC flag is set, which means that the client must use TCP to get the full response. */
export const isTruncated = (message: Uint8Array) => (dataViewOf(message).getUint16(2) & FLAG.truncated) !== 0;

/** Returns the offset after the name that begins at `start`. */
export function nameEnd(bytes: Uint8Array, start: number): number {
  for (let at = start; at < bytes.length; ) {
    const length = bytes[at]!;
    if (length === 0) return at + 1;
    if ((length & POINTER) === POINTER) return at + 2;
    if ((length & POINTER) !== 0) break;
    at += 1 + length;
  }
  throw new Error('truncated DNS name');
}

/** Returns the offset after the question section. Throws unless the message has exactly one question. */
export function questionEnd(bytes: Uint8Array): number {
  if (dataViewOf(bytes).getUint16(COUNTS_OFFSET) !== 1) throw new Error('expected exactly one DNS question');
  const end = nameEnd(bytes, HEADER_BYTES) + 4;
  if (end > bytes.length) throw new Error('truncated DNS question');
  return end;
}

/** Returns a string with one character for each byte from `start` on. */
export function latin1Of(bytes: Uint8Array, start = 0): string {
  return (Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes)).toString('latin1', start);
}

/** Equal for questions that differ only in the case of the name's ASCII letters. */
export function questionKey(question: Uint8Array): string {
  const text = latin1Of(question);
  return text.slice(0, -4).replace(/[A-Z]+/g, (letters) => letters.toLowerCase()) + text.slice(-4);
}

export function* scanRecords(bytes: Uint8Array): Generator<RecordOffsets> {
  const view = dataViewOf(bytes);
  let start = view.getUint16(COUNTS_OFFSET) === 0 ? HEADER_BYTES : questionEnd(bytes);
  for (const section of [0, 1, 2] as const) {
    for (let left = view.getUint16(COUNTS_OFFSET + 2 + 2 * section); left > 0; left -= 1) {
      const afterName = nameEnd(bytes, start);
      const end = afterName + 10 + view.getUint16(afterName + 8);
      if (end > bytes.length) throw new Error('truncated DNS record');
      const type = view.getUint16(afterName);
      yield { section, type, start, nameEnd: afterName, ttlAt: afterName + 4, dataAt: afterName + 10, end };
      start = end;
    }
  }
}

/**
 * Inserts the question into a message that was encoded without one. Record names that equal the query name become
 * compression pointers to it.
 */
export function withQuestion(records: Uint8Array, question: Uint8Array): Uint8Array {
  const out = new Uint8Array(records.length + question.length);
  out.set(records.subarray(0, HEADER_BYTES));
  out.set(question, HEADER_BYTES);
  const name = question.subarray(0, question.length - 4);
  const view = dataViewOf(out);
  view.setUint16(COUNTS_OFFSET, 1);
  let at = HEADER_BYTES + question.length;
  for (const record of scanRecords(records)) {
    const isQueryName = bytesEqual(records.subarray(record.start, record.nameEnd), name);
    if (isQueryName) view.setUint16(at, QUESTION_POINTER);
    const rest = records.subarray(isQueryName ? record.nameEnd : record.start, record.end);
    at += isQueryName ? 2 : 0;
    out.set(rest, at);
    at += rest.length;
  }
  return out.subarray(0, at);
}

/**
 * Returns a copy of the message without its OPT record and with as many records as fit in `maxBytes`. Sets the TC flag
 * if an answer or authority record is dropped.
 */
export function truncateMessage(message: Uint8Array, maxBytes: number): Uint8Array {
  const counts = [0, 0, 0];
  let end = dataViewOf(message).getUint16(COUNTS_OFFSET) === 0 ? HEADER_BYTES : questionEnd(message);
  let needsTcFlag = false;
  for (const record of scanRecords(message)) {
    if (record.type === OPT) break;
    if (record.end > maxBytes) {
      needsTcFlag = record.section < 2;
      break;
    }
    end = record.end;
    counts[record.section]! += 1;
  }
  const out = copyBytes(message, 0, end);
  const view = dataViewOf(out);
  counts.forEach((count, section) => {
    view.setUint16(COUNTS_OFFSET + 2 + 2 * section, count);
  });
  if (needsTcFlag) view.setUint16(2, view.getUint16(2) | FLAG.truncated);
  return out;
}

/**
 * Returns how long a response may be cached: the lowest TTL of its records, for a negative response capped by the SOA
 * minimum. Returns undefined if it must not be cached.
 */
export function cacheLifetimeOf(message: Uint8Array): { seconds: number; isNegative: boolean } | undefined {
  const view = dataViewOf(message);
  const allRecords = [...scanRecords(message)].filter(({ type }) => type !== OPT);
  const answers = allRecords.filter(({ section }) => section === 0);
  const ttl = ({ ttlAt }: RecordOffsets) => view.getUint32(ttlAt);
  const rcode = view.getUint16(2) & 0xf;
  if (rcode === 0 && answers.length > 0)
    return { seconds: Math.min(...allRecords.map(ttl)), isNegative: false };
  const authority = allRecords.find(({ section, type }) => section === 1 && type === SOA);
  if ((rcode !== 0 && rcode !== 3) || !authority) return undefined;
  const minimum = view.getUint32(authority.end - 4);
  return { seconds: Math.min(minimum, ...allRecords.map(ttl)), isNegative: true };
}

/** Subtracts the elapsed seconds from the TTL of every record, in place. */
export function reduceTtls(message: Uint8Array, seconds: number): void {
  const view = dataViewOf(message);
  for (const { type, ttlAt } of scanRecords(message)) {
    if (type !== OPT) view.setUint32(ttlAt, Math.max(0, view.getUint32(ttlAt) - seconds));
  }
}

export function bytesEqual(left: Uint8Array, right: Uint8Array): boolean {
  return left.length === right.length && left.every((byte, index) => byte === right[index]);
}
