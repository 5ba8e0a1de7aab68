// The receive buffer of one channel. It holds at most one window: a sender that respects its credit cannot overflow it,
// and one that does not causes an error.
import { TroupeError } from '../../schemas/errors.ts';

export class IncomingChannel {
  readonly #windowBytes: number;
  readonly #onRead: (readBytes: number) => void;
  #unread: Uint8Array[] = [];
  #unreadBytes = 0;
  #readBytes = 0;
  #creditedBytes = 0;
  #isClosed = false;
  #failure: TroupeError | undefined;
  #wake: (() => void) | undefined;
  #hasReader = false;

  constructor(windowBytes: number, onRead: (readBytes: number) => void) {
    this.#windowBytes = windowBytes;
    this.#onRead = onRead;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Errors: `BAD_REQUEST` if the data exceeds the credit, or arrives after the channel was closed. */
  add(bytes: Uint8Array, isLast: boolean): void {
    if (this.#isClosed) throw new TroupeError('BAD_REQUEST', 'received data on a closed channel');
    if (this.#unreadBytes + bytes.length > this.#windowBytes) {
      throw new TroupeError('BAD_REQUEST', `more than ${this.#windowBytes} bytes were sent without credit`);
    }
    if (bytes.length > 0) this.#unread.push(bytes);
    this.#unreadBytes += bytes.length;
    if (isLast) this.#isClosed = true;
    this.#wake?.();
  }

  /** Ends the input. Buffered data can still be read, and then reading ends or throws `failure`. */
  finish(failure: TroupeError | undefined): void {
    this.#failure ??= this.#isClosed ? undefined : failure;
    this.#isClosed = true;
    this.#wake?.();
  }

  /** Can be read once, by one reader. */
  async *read(): AsyncGenerator<Uint8Array> {
    if (this.#hasReader) throw new TroupeError('BAD_REQUEST', 'a channel of a stream can be read only once');
    this.#hasReader = true;
    for (;;) {
      const next = this.#unread.shift();
      if (next) {
        this.#unreadBytes -= next.length;
        yield next;
        // Credit is granted only when the reader requests more, because it has then finished with these bytes.
        this.#credit(next.length);
      } else if (this.#isClosed) {
        if (this.#failure) throw this.#failure;
        return;
      } else {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
        this.#wake = undefined;
      }
    }
  }

  /** Sends credit once per quarter of the window, not for every chunk. */
  #credit(bytes: number): void {
    this.#readBytes += bytes;
    if (this.#isClosed || this.#readBytes - this.#creditedBytes < this.#windowBytes / 4) return;
    this.#creditedBytes = this.#readBytes;
    this.#onRead(this.#readBytes);
  }
}
