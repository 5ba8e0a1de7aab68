// Encodes and decodes the SPDY/3.1 frames that container streams need. It does no I/O, and input can be split at any
// point. The peer is not trusted: control frames have a size limit, data frames are passed on without buffering, and
// invalid data is an error.
import { SpdyError } from './headers.ts';

export const CONTROL = { synStream: 1, synReply: 2, reset: 3, settings: 4, ping: 6, goAway: 7 } as const;
const FIN = 1;
const VERSION = 0x8003;
const HEAD_BYTES = 8;
const MAX_CONTROL_BYTES = 64 * 1024;

export type SpdyFrame =
  /** `isLast` marks the end of the stream. One data frame on the wire can be delivered in several parts. */
  | { readonly kind: 'data'; readonly stream: number; readonly bytes: Uint8Array; readonly isLast: boolean }
  | { readonly kind: 'control'; readonly type: number; readonly isLast: boolean; readonly body: Buffer };

/** What precedes the `length` bytes of a data frame. */
export function dataFrameHead(stream: number, length: number, isLast: boolean): Buffer {
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeUInt32BE(stream, 0);
  head.writeUInt32BE(((isLast ? FIN : 0) * 2 ** 24 + length) >>> 0, 4);
  return head;
}

/** A SYN_STREAM frame, which opens a stream. `block` comes from {@link HeaderWriter}. */
export function openFrame(stream: number, block: Buffer): Buffer {
  const ids = Buffer.alloc(10);
  ids.writeUInt32BE(stream, 0);
  return controlFrame(CONTROL.synStream, Buffer.concat([ids, block]));
}

/** A SYN_REPLY frame, which accepts a stream that the peer has opened. */
export function replyFrame(stream: number, block: Buffer): Buffer {
  return controlFrame(CONTROL.synReply, Buffer.concat([uint32(stream), block]));
}

export function pingFrame(id: number): Buffer {
  return controlFrame(CONTROL.ping, uint32(id));
}

/** A RST_STREAM frame, which ends a stream in both directions. */
export function resetFrame(stream: number): Buffer {
  const cancel = 5;
  return controlFrame(CONTROL.reset, Buffer.concat([uint32(stream), uint32(cancel)]));
}

export function controlFrame(type: number, body: Buffer): Buffer {
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeUInt16BE(VERSION, 0);
  head.writeUInt16BE(type, 2);
  head.writeUInt32BE(body.length, 4);
  return Buffer.concat([head, body]);
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

/** Parses frames from incoming bytes. Buffers at most one control frame. */
export class FrameReader {
  private buffered: Buffer = Buffer.alloc(0);
  /** The data frame that is being read, and its remaining bytes. */
  private data: { readonly stream: number; readonly isLast: boolean; left: number } | undefined;

  /** Errors: {@link SpdyError}, after which the reader is unusable. */
  push(chunk: Buffer): SpdyFrame[] {
    const frames: SpdyFrame[] = [];
    let bytes = this.buffered.length === 0 ? chunk : Buffer.concat([this.buffered, chunk]);
    for (;;) {
      if (this.data) {
        const { stream, isLast, left } = this.data;
        const part = bytes.subarray(0, left);
        bytes = bytes.subarray(part.length);
        this.data.left -= part.length;
        const isComplete = this.data.left === 0;
        if (part.length > 0 || isComplete) {
          frames.push({ kind: 'data', stream, bytes: part, isLast: isLast && isComplete });
        }
        if (!isComplete) break;
        this.data = undefined;
      }
      if (bytes.length < HEAD_BYTES) break;
      const length = bytes.readUIntBE(5, 3);
      const isLast = (bytes[4]! & FIN) !== 0;
      const first = bytes.readUInt32BE(0);
      if (first < 0x8000_0000) {
        this.data = { stream: first, isLast, left: length };
        bytes = bytes.subarray(HEAD_BYTES);
        continue;
      }
      if (first >>> 16 !== VERSION) throw new SpdyError('the received data is not SPDY/3.1');
      if (length > MAX_CONTROL_BYTES) throw new SpdyError(`a control frame of ${length} bytes is too large`);
      if (bytes.length < HEAD_BYTES + length) break;
      const body = bytes.subarray(HEAD_BYTES, HEAD_BYTES + length);
      frames.push({ kind: 'control', type: first & 0xffff, isLast, body });
      bytes = bytes.subarray(HEAD_BYTES + length);
    }
    // Copied, so that a few bytes do not keep a large chunk alive.
    this.buffered = Buffer.from(bytes);
    return frames;
  }
}
