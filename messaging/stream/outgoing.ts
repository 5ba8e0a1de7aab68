// The sending side of one channel. It splits writes into chunks of at most `chunkBytes`, and waits while the peer's
// window is full.
import { TroupeError } from '../../schemas/errors.ts';

export interface OutgoingOptions {
  readonly chunkBytes: number;
  readonly send: (bytes: Uint8Array, isLast: boolean) => void;
}

export class OutgoingChannel {
  readonly #options: OutgoingOptions;
  #grantedBytes = 0;
  #windowBytes = 0;
  #sentBytes = 0;
  #isClosed = false;
  #failure: TroupeError | undefined;
  #hasStopped = false;
  #wake: (() => void) | undefined;
  /** Serializes concurrent writes. */
  #lastWrite: Promise<void> = Promise.resolve();

  constructor(options: OutgoingOptions) {
    this.#options = options;
  }

  /** Sets the peer's flow-control window. */
  open(windowBytes: number): void {
    this.#windowBytes = windowBytes;
    this.grant(0);
  }

  /** Grants credit, given the total bytes that the peer has read. */
  grant(readBytes: number): void {
    this.#grantedBytes = Math.max(
      this.#grantedBytes,
      Math.min(readBytes, this.#sentBytes) + this.#windowBytes,
    );
    this.#wake?.();
  }

  write(bytes: Uint8Array): Promise<void> {
    const done = this.#lastWrite.then(() => this.#write(bytes));
    this.#lastWrite = done.catch(() => {});
    return done;
  }

  /** Closes the channel after the pending writes. */
  close(): Promise<void> {
    const done = this.#lastWrite.then(() => {
      if (this.#isClosed || this.#hasStopped) return;
      this.#isClosed = true;
      this.#options.send(new Uint8Array(0), true);
    });
    this.#lastWrite = done;
    return done;
  }

  /** Resolves when all pending writes have been sent. */
  settled(): Promise<void> {
    return this.#lastWrite;
  }

  /** Stops sending. Further writes throw `failure`, or do nothing if there is none. */
  finish(failure: TroupeError | undefined): void {
    this.#hasStopped = true;
    this.#failure ??= failure;
    this.#wake?.();
  }

  async #write(bytes: Uint8Array): Promise<void> {
    if (this.#isClosed) throw new TroupeError('BAD_REQUEST', 'the channel is closed');
    for (let at = 0; at < bytes.length; ) {
      if (this.#failure) throw this.#failure;
      if (this.#hasStopped) return;
      const maxBytes = Math.min(this.#options.chunkBytes, this.#grantedBytes - this.#sentBytes);
      if (maxBytes > 0) {
        const chunk = bytes.subarray(at, at + maxBytes);
        this.#sentBytes += chunk.length;
        at += chunk.length;
        this.#options.send(chunk, false);
        continue;
      }
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#wake = undefined;
    }
  }
}
