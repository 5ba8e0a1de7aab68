// The position in a log with timestamps, so that a broken stream can be opened again with no line lost or repeated.
//
// A node starts at the first line that is not older than `sinceTime`, and sends every line after it. So the position
// is the newest second seen, the first line that was printed in it, and the number of lines from there on. That holds
// also if lines share a timestamp, or if those of stdout and stderr are slightly out of order.

const NEWLINE = 10;
const SPACE = 32;
/** A longer line is returned in pieces. */
const MAX_PIECE_BYTES = 1024 * 1024;

export interface Piece {
  /** With the timestamp and the newline, where it has them. */
  readonly bytes: Buffer;
  /** The offset after the timestamp. 0 for a piece that continues a line. */
  readonly textAt: number;
  readonly startsLine: boolean;
}

export class LogCursor {
  #pending: Buffer = Buffer.alloc(0);
  #isMidLine = false;
  #second = Number.NEGATIVE_INFINITY;
  #first: Buffer | undefined;
  #count = 0;
  /** After `reopen`, the number of pieces that are still to be skipped. */
  #repeats = 0;

  /** Call it before each request. Returns the `sinceTime` to send, once a line has been returned. */
  reopen(): string | undefined {
    this.#pending = Buffer.alloc(0);
    this.#isMidLine = false;
    this.#repeats = this.#count;
    return this.#first && new Date(this.#second).toISOString();
  }

  /** Returns the lines that are complete and new. */
  take(chunk: Uint8Array): Piece[] {
    const pieces: Piece[] = [];
    let rest = Buffer.concat([this.#pending, chunk]);
    for (;;) {
      const lineEnd = rest.subarray(0, MAX_PIECE_BYTES).indexOf(NEWLINE) + 1;
      const end = lineEnd || MAX_PIECE_BYTES;
      if (end > rest.length) break;
      const bytes = rest.subarray(0, end);
      rest = rest.subarray(end);
      const startsLine = !this.#isMidLine;
      this.#isMidLine = lineEnd === 0;
      const piece = { bytes, startsLine, textAt: startsLine ? bytes.indexOf(SPACE) + 1 : 0 };
      if (this.#isNew(piece)) pieces.push(piece);
    }
    this.#pending = rest;
    return pieces;
  }

  /** Completes the last line of a log that has ended. */
  end(): Piece[] {
    return this.#pending.length > 0 || this.#isMidLine ? this.take(Uint8Array.of(NEWLINE)) : [];
  }

  #isNew({ bytes, textAt }: Piece): boolean {
    const second =
      Math.floor(Date.parse(bytes.toString('latin1', 0, Math.max(0, textAt - 1))) / 1_000) * 1_000;
    // A much later line ends the search for the first one, which a rotation must have removed.
    if (second > this.#second + (this.#repeats > 0 ? 1_000 : 0)) {
      this.#second = second;
      this.#first = Buffer.from(bytes);
      this.#count = 0;
      this.#repeats = 0;
    }
    if (this.#repeats === 0) {
      this.#count += 1;
      return true;
    }
    // `--tail` may have left out earlier lines of this second.
    if (this.#repeats < this.#count || this.#first?.equals(bytes)) this.#repeats -= 1;
    return false;
  }
}
