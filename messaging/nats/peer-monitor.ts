// Detects that the connected NATS server has lost most of its peers. Such a server still answers pings, but it cannot
// store writes or reach clients of other servers, so reconnecting to another may help. If every server is isolated,
// none is better, so the delay before disconnecting grows each time.
import type { Clock, Timer } from '../ports.ts';

/** Servers that are starting, or briefly lose contact, form a cluster again within this time. */
const INITIAL_DELAY_MS = 2_000;
const MAX_DELAY_MS = 300_000;

export class PeerMonitor {
  readonly #clock: Clock;
  readonly #onIsolated: () => void;
  /** The largest number of servers seen so far. */
  #maxServers = 0;
  #delayMs = INITIAL_DELAY_MS;
  #timer: Timer | undefined;

  constructor(clock: Clock, onIsolated: () => void) {
    this.#clock = clock;
    this.#onIsolated = onIsolated;
  }

  /** Records the number of servers that the connected server reports, including itself. */
  reportServerCount(count: number): void {
    this.#maxServers = Math.max(this.#maxServers, count);
    if (2 * count >= this.#maxServers) {
      this.stop();
      this.#delayMs = INITIAL_DELAY_MS;
      return;
    }
    this.#timer ??= this.#clock.after(this.#delayMs, () => {
      this.#timer = undefined;
      this.#delayMs = Math.min(2 * this.#delayMs, MAX_DELAY_MS);
      this.#onIsolated();
    });
  }

  /** Cancels the pending timer, for example when the connection is lost. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}
