// A SPDY/3.1 connection over an upgraded socket, as a client that opens streams or a server that accepts them. As in
// Kubernetes and containerd, the only flow control is the socket's: reading pauses while too much data is unread.
// Invalid data closes the connection and never crashes the process.
import type { Duplex } from 'node:stream';
import { Backlog } from './chunk-queue.ts';
import { FrameWriter } from './frame-writer.ts';
import {
  CONTROL,
  controlFrame,
  FrameReader,
  openFrame,
  pingFrame,
  replyFrame,
  resetFrame,
} from './frames.ts';
import { HeaderReader, HeaderWriter, SpdyError, type SpdyHeaders } from './headers.ts';
import { SpdyStream, type StreamHost } from './stream.ts';

/** The maximum number of streams that the peer may have open. Each forwarded connection uses two. */
const MAX_STREAMS = 2_000;

/** Handles a stream that the peer has opened. */
export type StreamHandler = (stream: SpdyStream, headers: SpdyHeaders) => void;

export class SpdyConnection {
  private readonly socket: Duplex;
  private readonly onStream: StreamHandler | undefined;
  private readonly reader = new FrameReader();
  private readonly headersIn = new HeaderReader();
  private readonly headersOut = new HeaderWriter();
  private readonly streams = new Map<number, SpdyStream>();
  private readonly writer: FrameWriter;
  private readonly host: StreamHost;
  /** Streams and pings of a client have odd numbers, those of a server even ones. */
  private nextId = 1;
  private nextPing: number;
  private lastAcceptedId = 0;
  private reason: Error | undefined;
  /** True if the peer has announced that it closes the connection. */
  hasGoneAway = false;
  /** Resolves with the error that ended the connection, or undefined if either side closed it normally. */
  readonly closed: Promise<Error | undefined>;

  /** With `onStream`, this is the server side. */
  constructor(socket: Duplex, head: Buffer, onStream?: StreamHandler) {
    this.socket = socket;
    this.writer = new FrameWriter(socket);
    this.onStream = onStream;
    this.nextPing = onStream ? 2 : 1;
    this.host = {
      backlog: new Backlog(socket),
      send: (id, bytes, isLast) => this.writer.data(id, bytes, isLast),
      closed: (id) => void this.streams.delete(id),
      reset: (stream) => this.reset(stream),
    };
    this.closed = new Promise((resolve) => socket.once('close', () => resolve(this.finish())));
    socket.on('error', (error) => {
      this.reason ??= error;
    });
    socket.on('end', () => socket.destroy());
    socket.on('data', (chunk: Buffer) => this.onData(chunk));
    if (head.length > 0) this.onData(head);
  }

  /** Opens a stream as a client. Header names must be in lower case. */
  open(headers: SpdyHeaders): SpdyStream {
    const id = this.nextId;
    this.nextId += 2;
    const stream = new SpdyStream(id, this.host);
    if (this.socket.destroyed) {
      stream.finish();
      return stream;
    }
    this.streams.set(id, stream);
    this.writer.control(openFrame(id, this.headersOut.block(headers)));
    return stream;
  }

  /** Sends a PING, which the peer must echo. */
  ping(): void {
    this.writer.control(pingFrame(this.nextPing));
    this.nextPing = (this.nextPing + 2) % 2 ** 31;
  }

  close(): void {
    this.writer.flush();
    this.socket.destroy();
  }

  private reset(stream: SpdyStream): void {
    if (!this.streams.delete(stream.id)) return;
    stream.finish();
    this.writer.control(resetFrame(stream.id));
  }

  private onData(chunk: Buffer): void {
    try {
      for (const frame of this.reader.push(chunk)) {
        if (frame.kind === 'data') this.streams.get(frame.stream)?.receive(frame.bytes, frame.isLast);
        else this.control(frame.type, frame.isLast, frame.body);
      }
    } catch (error) {
      this.reason ??= error instanceof Error ? error : new SpdyError(String(error));
      this.socket.destroy();
    }
  }

  private control(type: number, isLast: boolean, body: Buffer): void {
    if (type === CONTROL.ping) {
      // Echo the peer's pings. A ping with this side's parity is the reply to our own.
      const isOwn = body.length === 4 && body.readUInt32BE(0) % 2 === this.nextPing % 2;
      if (body.length === 4 && !isOwn) this.writer.control(controlFrame(type, body));
      return;
    }
    if (type === CONTROL.goAway) this.hasGoneAway = true;
    if (type === CONTROL.synStream) this.acceptStream(isLast, body);
    if (type !== CONTROL.synReply && type !== CONTROL.reset) return;
    if (body.length < 4) throw new SpdyError(`a control frame of type ${type} is truncated`);
    const stream = this.streams.get(body.readUInt32BE(0) & 0x7fff_ffff);
    if (!stream) return;
    if (type === CONTROL.synReply) {
      stream.reply();
      if (isLast) stream.receive(new Uint8Array(0), true);
    } else {
      this.streams.delete(stream.id);
      stream.finish();
    }
  }

  /** Handles a SYN_STREAM frame from the peer. */
  private acceptStream(isLast: boolean, body: Buffer): void {
    if (!this.onStream) throw new SpdyError('the server tried to open a stream');
    if (body.length < 10) throw new SpdyError('a SYN_STREAM frame is truncated');
    const id = body.readUInt32BE(0) & 0x7fff_ffff;
    if (id % 2 === 0 || id <= this.lastAcceptedId) throw new SpdyError(`invalid stream ID ${id}`);
    this.lastAcceptedId = id;
    // Always read the headers, because the next block is compressed against this one.
    const headers = this.headersIn.read(body.subarray(10));
    if (this.streams.size >= MAX_STREAMS) {
      this.writer.control(resetFrame(id));
      return;
    }
    const stream = new SpdyStream(id, this.host);
    this.streams.set(id, stream);
    this.writer.control(replyFrame(id, this.headersOut.block({})));
    stream.reply();
    if (isLast) stream.receive(new Uint8Array(0), true);
    this.onStream(stream, headers);
  }

  private finish(): Error | undefined {
    for (const stream of this.streams.values()) stream.finish();
    this.streams.clear();
    return this.reason;
  }
}
