// Shows the number of bytes copied, if standard error is a terminal.
import { CLEAR_LINE } from '../print/printable.ts';
import type { Session } from '../session.ts';

const REFRESH_MS = 200;
const MIB = 1024 * 1024;

export class CopyProgress {
  readonly #session: Session;
  #bytes = 0;
  #shownAt: number;
  #isShown = false;

  constructor(session: Session) {
    this.#session = session;
    this.#shownAt = session.clock.monotonic();
  }

  add(count: number): void {
    this.#bytes += count;
    const { clock, io } = this.#session;
    if (!io.stderr.isTty || clock.monotonic() - this.#shownAt < REFRESH_MS) return;
    this.#shownAt = clock.monotonic();
    this.#isShown = true;
    io.stderr.write(CLEAR_LINE);
    io.stderr.write(`${(this.#bytes / MIB).toFixed(1)} MiB copied`);
  }

  end(): void {
    if (this.#isShown) this.#session.io.stderr.write(CLEAR_LINE);
  }
}
