// Buffers received bytes for a reader, and applies backpressure to their source while too much is unread.
import { setImmediate as endOfTurn } from 'node:timers/promises';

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
  private unreadBytes = 0;
  private isPaused = false;

  constructor(source: Source) {
    this.source = source;
  }

  /** Adjusts the count of unread bytes by a positive or negative amount. */
  change(bytes: number): void {
    this.unreadBytes += bytes;
    if (!this.isPaused && this.unreadBytes >= PAUSE_BYTES) {
      this.isPaused = true;
      this.source.pause();
    } else if (this.isPaused && this.unreadBytes <= RESUME_BYTES) {
      this.isPaused = false;
      this.source.resume();
    }
  }
}

/**
 * A FIFO queue of bytes with a single reader. The reader gets all that arrived in one turn of the event loop as one
 * chunk, because peers send small frames, and each chunk costs a NATS message and a write in every process on its way.
 */
export class ChunkQueue implements AsyncIterable<Uint8Array> {
  private readonly backlog: Backlog;
  private chunks: Uint8Array[] = [];
  private wake: (() => void) | undefined;
  private isEnded = false;
  /** True once the reader has stopped, so that incoming data is dropped. */
  private isDiscarding = false;

  constructor(backlog: Backlog) {
    this.backlog = backlog;
  }

  get hasEnded(): boolean {
    return this.isEnded;
  }

  add(bytes: Uint8Array): void {
    if (this.isEnded || this.isDiscarding || bytes.length === 0) return;
    this.chunks.push(bytes);
    this.backlog.change(bytes.length);
    this.wake?.();
  }

  /** Marks the end of the input. Buffered data can still be read. */
  end(): void {
    this.isEnded = true;
    this.wake?.();
  }

  /** Drops buffered data and all further input. */
  discard(): void {
    this.isDiscarding = true;
    for (const chunk of this.chunks) this.backlog.change(-chunk.length);
    this.chunks = [];
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    try {
      for (;;) {
        const unread = this.chunks.splice(0);
        const chunk = unread.length > 1 ? Buffer.concat(unread) : unread[0];
        if (chunk) {
          this.backlog.change(-chunk.length);
          yield chunk;
        } else if (this.isEnded) {
          return;
        } else {
          await new Promise<void>((resolve) => {
            this.wake = resolve;
          });
          this.wake = undefined;
          await endOfTurn();
        }
      }
    } finally {
      this.discard();
    }
  }
}
