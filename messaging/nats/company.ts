// Detects that the connected NATS server has lost most of its peers. Such a server still answers pings, but it cannot
// store writes or reach clients of other servers, so reconnecting to another may help. If every server is isolated,
// none is better, so the delay before disconnecting grows each time.
import type { Clock, Timer } from '../ports.ts';

/** Servers that are starting, or briefly lose contact, form a cluster again within this time. */
const FIRST_MS = 2_000;
const MOST_MS = 300_000;

export class Company {
  readonly #clock: Clock;
  readonly #onAlone: () => void;
  /** The largest number of servers seen so far. */
  #most = 0;
  #pauseMs = FIRST_MS;
  #timer: Timer | undefined;

  constructor(clock: Clock, onAlone: () => void) {
    this.#clock = clock;
    this.#onAlone = onAlone;
  }

  /** Records the number of servers that the connected server reports, including itself. */
  told(count: number): void {
    this.#most = Math.max(this.#most, count);
    if (2 * count >= this.#most) {
      this.stop();
      this.#pauseMs = FIRST_MS;
      return;
    }
    this.#timer ??= this.#clock.after(this.#pauseMs, () => {
      this.#timer = undefined;
      this.#pauseMs = Math.min(2 * this.#pauseMs, MOST_MS);
      this.#onAlone();
    });
  }

  /** Cancels the pending timer, for example when the connection is lost. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}
