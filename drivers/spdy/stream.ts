// One bidirectional stream of a SPDY connection. Each direction closes separately. Unread data counts toward the
// connection's backlog, which pauses the socket until the data is read.
import { ABORTED } from '../../messaging/shared-abort.ts';
import { type Backlog, ChunkQueue } from './chunk-queue.ts';
import { FRAME_BYTES } from './frame-writer.ts';

/** The operations that a stream needs from its connection. */
export interface StreamHost {
  readonly backlog: Backlog;
  /** Resolves when the socket can accept more data. */
  send(stream: number, bytes: Uint8Array, isLast: boolean): Promise<void>;
  /** Called when both sides have closed the stream. */
  closed(stream: number): void;
  reset(stream: SpdyStream): void;
}

export class SpdyStream implements AsyncIterable<Uint8Array> {
  readonly id: number;
  /** Aborted when the stream is reset or its connection closes. */
  readonly signal: AbortSignal;
  private readonly host: StreamHost;
  private readonly incoming: ChunkQueue;
  private readonly controller = new AbortController();
  private readonly replied: Promise<void>;
  private onReply!: () => void;
  private isWriteClosed = false;
  private lastWrite: Promise<void>;

  constructor(id: number, host: StreamHost) {
    this.id = id;
    this.host = host;
    this.signal = this.controller.signal;
    this.incoming = new ChunkQueue(host.backlog);
    this.replied = new Promise((resolve) => {
      this.onReply = resolve;
    });
    this.lastWrite = this.replied;
  }

  /** Writes in call order, and resolves when more can be written. Data for a closed stream is dropped. */
  write(bytes: Uint8Array): Promise<void> {
    return this.inOrder(async () => {
      for (let at = 0; at < bytes.length && this.canSend; at += FRAME_BYTES) {
        await this.host.send(this.id, bytes.subarray(at, at + FRAME_BYTES), false);
      }
    });
  }

  /** Half-closes the stream. Incoming data can still be read. */
  end(): Promise<void> {
    return this.inOrder(async () => {
      if (!this.canSend) return;
      this.isWriteClosed = true;
      await this.host.send(this.id, new Uint8Array(0), true);
      this.closeIfDone();
    });
  }

  [Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    return this.incoming[Symbol.asyncIterator]();
  }

  /** Discards all further incoming data. */
  discardInput(): void {
    this.incoming.discard();
  }

  /** Ends the stream immediately in both directions. */
  reset(): void {
    this.discardInput();
    this.host.reset(this);
  }

  /** Called when the peer has accepted the stream. */
  reply(): void {
    this.onReply();
  }

  receive(bytes: Uint8Array, isLast: boolean): void {
    this.incoming.add(bytes);
    if (isLast) this.incoming.end();
    this.closeIfDone();
  }

  /** Called when the stream is reset or its connection closes. */
  finish(): void {
    this.controller.abort(ABORTED);
    this.incoming.end();
    this.onReply();
  }

  private get canSend(): boolean {
    return !this.signal.aborted && !this.isWriteClosed;
  }

  private closeIfDone(): void {
    if (this.incoming.hasEnded && this.isWriteClosed) this.host.closed(this.id);
  }

  private inOrder(work: () => Promise<void>): Promise<void> {
    const done = this.lastWrite.then(work);
    this.lastWrite = done;
    return done;
  }
}
