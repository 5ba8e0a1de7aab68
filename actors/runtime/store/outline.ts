// A record's outline: the few fields that other hosts index, stored after the record so that they need not decode it.
// The stored value is `{"object":…,"actor":…,"outline":{…},"outlineAt":N}`, where N is the offset at which the actor
// ends. The outline is ignored after an edit that changes the length of the record, but not after any other. Pure.
import type { ActorRecord } from './record.ts';

const START = ',"outline":';
const END = /,"outlineAt":(\d+)}$/;
const MAX_END_BYTES = 24;
const CLOSE_BRACE = 0x7d;

/** Returns the record alone if the outline would save little, or the result would exceed `maxBytes`. */
export function withOutline(record: Uint8Array, outline: ActorRecord, maxBytes: number): Uint8Array {
  const at = record.length - 1;
  const tail = Buffer.from(`${START}${JSON.stringify(outline)},"outlineAt":${at}}`);
  if (tail.length > record.length / 2 || at + tail.length > maxBytes) return record;
  return Buffer.concat([record.subarray(0, at), tail]);
}

/** Undefined if the value has no outline. Throws if the outline is not JSON. */
export function outlineIn(value: Uint8Array): ActorRecord | undefined {
  if (value[value.length - 2] === CLOSE_BRACE) return undefined;
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length);
  const end = END.exec(bytes.toString('latin1', Math.max(0, bytes.length - MAX_END_BYTES)));
  if (!end) return undefined;
  const at = Number(end[1]);
  if (bytes.toString('latin1', at, at + START.length) !== START) return undefined;
  return JSON.parse(bytes.toString('utf8', at + START.length, bytes.length - end[0].length));
}
