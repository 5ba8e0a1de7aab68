// One bidirectional stream of a SPDY connection. Each direction closes separately. Unread data counts toward the
// connection's backlog, which pauses the socket until the data is read.
import { type Backlog, Unread } from './unread.ts';

/** The operations that a stream needs from its connection. */
export interface StreamHost {
  readonly backlog: Backlog;
  /** Resolves when the socket can accept more data. */
  send(stream: number, bytes: Uint8Array, isLast: boolean): Promise<void>;
  /** Called when both sides have closed the stream. */
  closed(stream: number): void;
  reset(stream: SpdyStream): void;
}

const PIECE_BYTES = 32 * 1024;

export class SpdyStream implements AsyncIterable<Uint8Array> {
  readonly id: number;
  /** Aborted when the stream is reset or its connection closes. */
  readonly cut: AbortSignal;
  private readonly host: StreamHost;
  private readonly incoming: Unread;
  private readonly cutting = new AbortController();
  private readonly replied: Promise<void>;
  private onReply!: () => void;
  private isShut = false;
  private before: Promise<void>;

  constructor(id: number, host: StreamHost) {
    this.id = id;
    this.host = host;
    this.cut = this.cutting.signal;
    this.incoming = new Unread(host.backlog);
    this.replied = new Promise((resolve) => {
      this.onReply = resolve;
    });
    this.before = this.replied;
  }

  /** Writes in call order, and resolves when more can be written. Data for a closed stream is dropped. */
  write(bytes: Uint8Array): Promise<void> {
    return this.inOrder(async () => {
      for (let at = 0; at < bytes.length && this.canSend; at += PIECE_BYTES) {
        await this.host.send(this.id, bytes.subarray(at, at + PIECE_BYTES), false);
      }
    });
  }

  /** Half-closes the stream. Incoming data can still be read. */
  end(): Promise<void> {
    return this.inOrder(async () => {
      if (!this.canSend) return;
      this.isShut = true;
      await this.host.send(this.id, new Uint8Array(0), true);
      this.look();
    });
  }

  [Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    return this.incoming[Symbol.asyncIterator]();
  }

  /** Discards all further incoming data. */
  ignore(): void {
    this.incoming.ignore();
  }

  /** Ends the stream immediately in both directions. */
  reset(): void {
    this.ignore();
    this.host.reset(this);
  }

  /** Called when the peer has accepted the stream. */
  reply(): void {
    this.onReply();
  }

  take(bytes: Uint8Array, isLast: boolean): void {
    this.incoming.add(bytes);
    if (isLast) this.incoming.end();
    this.look();
  }

  /** Called when the stream is reset or its connection closes. */
  finish(): void {
    this.cutting.abort();
    this.incoming.end();
    this.onReply();
  }

  private get canSend(): boolean {
    return !this.cut.aborted && !this.isShut;
  }

  private look(): void {
    if (this.incoming.hasEnded && this.isShut) this.host.closed(this.id);
  }

  private inOrder(work: () => Promise<void>): Promise<void> {
    const done = this.before.then(work);
    this.before = done;
    return done;
  }
}
