// Buffers received bytes for a reader, and applies backpressure to their source while too much is unread.

/** The numbers of unread bytes at which the source is paused and resumed. */
const PAUSE_BYTES = 256 * 1024;
const RESUME_BYTES = 128 * 1024;

/** A pausable source of bytes, such as a socket. */
export interface Source {
  pause(): unknown;
  resume(): unknown;
}

/** Counts the unread bytes of one source across all its queues, and pauses or resumes the source. */
export class Backlog {
  private readonly source: Source;
  private waitingBytes = 0;
  private isStopped = false;

  constructor(source: Source) {
    this.source = source;
  }

  /** Adjusts the count of unread bytes by a positive or negative amount. */
  change(bytes: number): void {
    this.waitingBytes += bytes;
    if (!this.isStopped && this.waitingBytes >= PAUSE_BYTES) {
      this.isStopped = true;
      this.source.pause();
    } else if (this.isStopped && this.waitingBytes <= RESUME_BYTES) {
      this.isStopped = false;
      this.source.resume();
    }
  }
}

/** A FIFO queue of byte chunks with a single reader. */
export class Unread implements AsyncIterable<Uint8Array> {
  private readonly backlog: Backlog;
  private pieces: Uint8Array[] = [];
  private wake: (() => void) | undefined;
  private isOver = false;
  /** True once the reader has stopped, so that incoming data is dropped. */
  private isIgnored = false;

  constructor(backlog: Backlog) {
    this.backlog = backlog;
  }

  get hasEnded(): boolean {
    return this.isOver;
  }

  add(bytes: Uint8Array): void {
    if (this.isOver || this.isIgnored || bytes.length === 0) return;
    this.pieces.push(bytes);
    this.backlog.change(bytes.length);
    this.wake?.();
  }

  /** Marks the end of the input. Buffered data can still be read. */
  end(): void {
    this.isOver = true;
    this.wake?.();
  }

  /** Drops buffered data and all further input. */
  ignore(): void {
    this.isIgnored = true;
    for (const piece of this.pieces) this.backlog.change(-piece.length);
    this.pieces = [];
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    try {
      for (;;) {
        const piece = this.pieces.shift();
        if (piece) {
          this.backlog.change(-piece.length);
          yield piece;
        } else if (this.isOver) {
          return;
        } else {
          await new Promise<void>((resolve) => {
            this.wake = resolve;
          });
          this.wake = undefined;
        }
      }
    } finally {
      this.ignore();
    }
  }
}
