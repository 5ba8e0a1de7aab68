// The frames of a stream, and their encoding in message headers. Sequenced frames change state and must all arrive in
// order. The others only repeat the current state and may be lost.
import { TroupeError } from '../../schemas/errors.ts';
import { decode, encode, HEADER } from '../envelope.ts';
import type { Headers, Message } from '../ports.ts';

export type Frame =
  /** The accepting side is ready. `windowBytes` is the flow-control window of each of its channels. */
  | { readonly type: 'accept'; readonly sequence: number; readonly windowBytes: number }
  | {
      readonly type: 'bytes';
      readonly sequence: number;
      readonly channel: string;
      readonly bytes: Uint8Array;
      /** True if this is the last frame of the channel. */
      readonly isLast: boolean;
    }
  /** Reports the total bytes read from the channel. `last` is the last sequence number sent. */
  | { readonly type: 'credit'; readonly last: number; readonly channel: string; readonly readBytes: number }
  | { readonly type: 'alive'; readonly last: number }
  /** `sequence` is 0 if an intermediary rejects the stream on the peer's behalf. `end` is `ok` or a Status as JSON. */
  | { readonly type: 'end'; readonly sequence: number; readonly end: string; readonly result: unknown };

const EMPTY = new Uint8Array(0);
const CHANNEL = /^[a-z][a-z0-9-]{0,31}$/;

export function toMessage(frame: Frame): { data: Uint8Array; headers: Headers } {
  switch (frame.type) {
    case 'accept':
      return message({ sequence: frame.sequence, window: frame.windowBytes });
    case 'bytes': {
      const { sequence, channel, bytes, isLast } = frame;
      const headers = { [HEADER.sequence]: String(sequence), [HEADER.channel]: channel };
      return { data: bytes, headers: isLast ? { ...headers, [HEADER.close]: '1' } : headers };
    }
    case 'credit':
      return message({ last: frame.last, channel: frame.channel, credit: frame.readBytes });
    case 'alive':
      return message({ last: frame.last });
    case 'end': {
      const { sequence, end, result } = frame;
      return message({ sequence, end }, result === undefined ? EMPTY : encode(result));
    }
  }
}

type Field = 'sequence' | 'channel' | 'window' | 'credit' | 'last' | 'end';

function message(fields: Partial<Record<Field, string | number>>, data: Uint8Array = EMPTY) {
  const headers: Record<string, string> = {};
  for (const [name, value] of Object.entries(fields)) headers[HEADER[name as Field]] = String(value);
  return { data, headers };
}

/** Errors: `BAD_REQUEST` if the message is not a valid frame. */
export function toFrame({ data, headers }: Pick<Message, 'data' | 'headers'>): Frame {
  const end = headers[HEADER.end];
  const channel = headers[HEADER.channel];
  if (end !== undefined) {
    const sequence = headers[HEADER.sequence] === undefined ? 0 : wholeNumberHeader(headers, 'sequence');
    return { type: 'end', sequence, end, result: decode(data) };
  }
  if (channel !== undefined && !CHANNEL.test(channel)) throw invalidHeader('channel');
  if (headers[HEADER.last] !== undefined) {
    const last = wholeNumberHeader(headers, 'last');
    if (channel === undefined) return { type: 'alive', last };
    return { type: 'credit', last, channel, readBytes: wholeNumberHeader(headers, 'credit') };
  }
  const sequence = wholeNumberHeader(headers, 'sequence');
  if (channel === undefined)
    return { type: 'accept', sequence, windowBytes: wholeNumberHeader(headers, 'window') };
  return { type: 'bytes', sequence, channel, bytes: data, isLast: headers[HEADER.close] === '1' };
}

function wholeNumberHeader(headers: Headers, field: Field): number {
  const value = Number(headers[HEADER[field]] ?? 'none');
  if (!Number.isSafeInteger(value) || value < 0) throw invalidHeader(field);
  return value;
}

function invalidHeader(field: Field): TroupeError {
  return new TroupeError('BAD_REQUEST', `a stream message has an invalid header ${HEADER[field]}`);
}
