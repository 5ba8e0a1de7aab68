// The bytes of DNS messages, as far as they have to be touched without knowing every kind of record: where records
// begin and end, how long they may be remembered, what fits. Throws on what is no message. Pure.

export const HEADER_BYTES = 12;
export const FLAG = {
  response: 0x8000,
  truncated: 0x0200,
  desired: 0x0100,
  available: 0x0080,
  checkingOff: 0x0010,
};
export const OPT = 41;
export const SOA = 6;
const POINTER = 0xc0;
const QUESTION_POINTER = 0xc000 | HEADER_BYTES;
const COUNTS_AT = 4;

export type Section = 0 | 1 | 2;

/** A record in a message; `section`: answers, authorities, additionals. */
export interface Place {
  readonly section: Section;
  readonly type: number;
  readonly start: number;
  /** Where its name ends. */
  readonly nameEnd: number;
  readonly ttlAt: number;
  readonly dataAt: number;
  readonly end: number;
}

export const viewOf = (bytes: Uint8Array) => new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);

/** True for an answer of which there is more by TCP. */
export const isTruncated = (message: Uint8Array) => (viewOf(message).getUint16(2) & FLAG.truncated) !== 0;

/** The place behind a name. */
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

/** The place behind the only question. */
export function questionEnd(bytes: Uint8Array): number {
  if (viewOf(bytes).getUint16(COUNTS_AT) !== 1) throw new Error('expected exactly one DNS question');
  const end = nameEnd(bytes, HEADER_BYTES) + 4;
  if (end > bytes.length) throw new Error('truncated DNS question');
  return end;
}

export function* placesOf(bytes: Uint8Array): Generator<Place> {
  const view = viewOf(bytes);
  let start = view.getUint16(COUNTS_AT) === 0 ? HEADER_BYTES : questionEnd(bytes);
  for (const section of [0, 1, 2] as const) {
    for (let left = view.getUint16(COUNTS_AT + 2 + 2 * section); left > 0; left -= 1) {
      const behind = nameEnd(bytes, start);
      const end = behind + 10 + view.getUint16(behind + 8);
      if (end > bytes.length) throw new Error('truncated DNS record');
      const type = view.getUint16(behind);
      yield { section, type, start, nameEnd: behind, ttlAt: behind + 4, dataAt: behind + 10, end };
      start = end;
    }
  }
}

/** Puts the question before records that were written without one; a name that is the question's points to it. */
export function withQuestion(records: Uint8Array, question: Uint8Array): Uint8Array {
  const out = new Uint8Array(records.length + question.length);
  out.set(records.subarray(0, HEADER_BYTES));
  out.set(question, HEADER_BYTES);
  const name = question.subarray(0, question.length - 4);
  const view = viewOf(out);
  view.setUint16(COUNTS_AT, 1);
  let at = HEADER_BYTES + question.length;
  for (const place of placesOf(records)) {
    const isAsked = same(records.subarray(place.start, place.nameEnd), name);
    if (isAsked) view.setUint16(at, QUESTION_POINTER);
    const rest = records.subarray(isAsked ? place.nameEnd : place.start, place.end);
    at += isAsked ? 2 : 0;
    out.set(rest, at);
    at += rest.length;
  }
  return out.subarray(0, at);
}

/**
 * The message without its OPT record and with as many records as fit into `most` bytes; truncated when answers or
 * authorities are missing. A copy.
 */
export function fitted(message: Uint8Array, most: number): Uint8Array {
  const counts = [0, 0, 0];
  let end = viewOf(message).getUint16(COUNTS_AT) === 0 ? HEADER_BYTES : questionEnd(message);
  let isCut = false;
  for (const place of placesOf(message)) {
    if (place.type === OPT) break;
    if (place.end > most) {
      isCut = place.section < 2;
      break;
    }
    end = place.end;
    counts[place.section]! += 1;
  }
  const out = message.slice(0, end);
  const view = viewOf(out);
  counts.forEach((count, section) => {
    view.setUint16(COUNTS_AT + 2 + 2 * section, count);
  });
  if (isCut) view.setUint16(2, view.getUint16(2) | FLAG.truncated);
  return out;
}

/** Seconds for which it may be remembered: of answers their shortest, of a denial what its SOA says; else undefined. */
export function lifetimeOf(message: Uint8Array): { seconds: number; isDenial: boolean } | undefined {
  const view = viewOf(message);
  const places = [...placesOf(message)].filter(({ type }) => type !== OPT);
  const answers = places.filter(({ section }) => section === 0);
  const ttl = ({ ttlAt }: Place) => view.getUint32(ttlAt);
  const rcode = view.getUint16(2) & 0xf;
  if (rcode === 0 && answers.length > 0) return { seconds: Math.min(...places.map(ttl)), isDenial: false };
  const authority = places.find(({ section, type }) => section === 1 && type === SOA);
  if ((rcode !== 0 && rcode !== 3) || !authority) return undefined;
  const minimum = view.getUint32(authority.end - 4);
  return { seconds: Math.min(minimum, ...places.map(ttl)), isDenial: true };
}

/** Takes the time that has passed off every record, in place. */
export function age(message: Uint8Array, seconds: number): void {
  const view = viewOf(message);
  for (const { type, ttlAt } of placesOf(message)) {
    if (type !== OPT) view.setUint32(ttlAt, Math.max(0, view.getUint32(ttlAt) - seconds));
  }
}

export function same(left: Uint8Array, right: Uint8Array): boolean {
  return left.length === right.length && left.every((byte, index) => byte === right[index]);
}
