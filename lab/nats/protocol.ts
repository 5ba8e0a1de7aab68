// Decodes the frames of a NATS client connection as text, and encodes frames.
import { FrameReader, type Frame as RawFrame } from '../../messaging/nats/frames.ts';
import { ProtocolError } from '../../messaging/nats/scanner.ts';
import { TroupeError } from '../../schemas/errors.ts';

/** Exceeds the server's default, so that a client gets the server's own error for a message that is too large. */
export const MAX_PAYLOAD_BYTES = 8 * 1024 * 1024;

export interface Message {
  readonly subject: string;
  readonly reply?: string;
  /** The subscription, in a frame from the server. */
  readonly sid?: string;
  /** The header block, or an empty string. */
  readonly head: string;
  readonly data: Buffer;
}

export interface Frame {
  /** In upper case. */
  readonly op: string;
  readonly args: readonly string[];
  readonly bytes: Buffer;
  readonly message?: Message;
}

/**
 * Returns the reader of one direction of a connection, which returns the frames that each chunk completes.
 * Its errors: `BAD_REQUEST`, after which it is unusable.
 */
export function frameReader(): (chunk: Buffer) => Frame[] {
  const reader = new FrameReader(MAX_PAYLOAD_BYTES);
  return (chunk) => {
    try {
      return reader.read(chunk).map(decode);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      throw new TroupeError('BAD_REQUEST', `invalid NATS protocol: ${error.problem}`);
    }
  };
}

function decode({ operation: op, args, bytes, message }: RawFrame): Frame {
  const frame = { op, args: args.map(utf8), bytes };
  if (!message) return frame;
  const { subject, reply, headers, body } = message;
  const sid = op.endsWith('MSG') ? frame.args[1] : undefined;
  const address = { subject: utf8(subject), sid, reply: reply && utf8(reply) };
  return { ...frame, message: { ...address, head: utf8(headers), data: body } };
}

const utf8 = (bytes: string): string => Buffer.from(bytes, 'latin1').toString();

/** A delivery if the message has a `sid`, and otherwise a publish. */
export function encode({ subject, sid, reply, head, data }: Message): Buffer {
  const headBytes = Buffer.byteLength(head);
  const op = `${head ? 'H' : ''}${sid ? 'MSG' : 'PUB'}`;
  const line = [op, subject, sid, reply, headBytes, `${headBytes + data.length}`].filter(Boolean).join(' ');
  return Buffer.concat([Buffer.from(`${line}\r\n${head}`), data, Buffer.from('\r\n')]);
}

export function headOf(headers: Readonly<Record<string, string>> = {}): string {
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  return lines.length > 0 ? `NATS/1.0\r\n${lines.join('')}\r\n` : '';
}

export function headerOf(head: string, name: string): string | undefined {
  return head
    .split('\r\n')
    .find((line) => line.startsWith(`${name}:`))
    ?.slice(name.length + 1)
    .trim();
}

export const NO_RESPONDERS = 'NATS/1.0 503\r\n\r\n';

/** The code of a status message, such as 503 for no responders. */
export const statusOf = ({ head }: Message): string | undefined => /^NATS\/1\.0 (\d{3})/.exec(head)?.[1];

/** Undefined if the data is not JSON. */
export function jsonOf<T>(data: Buffer | string): T | undefined {
  try {
    return JSON.parse(data.toString());
  } catch {
    return undefined;
  }
}

/** Strings and bytes are sent as they are, and other values as JSON. */
export function payloadOf(value: unknown = ''): Buffer {
  if (ArrayBuffer.isView(value)) return Buffer.from(value as Uint8Array);
  return Buffer.from(typeof value === 'string' ? value : JSON.stringify(value));
}
