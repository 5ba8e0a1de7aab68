// Pings the connected NATS server to detect a stall. A paused or partitioned server keeps its connection open but sends
// nothing, and failing over to another server is cheaper than waiting. A check that runs late does not count, so a
// process that was itself paused or busy does not blame the server.
import type { NatsConnection } from '@nats-io/transport-node';
import type { Clock, Timer } from '../ports.ts';

const LOOK_MS = 250;
/** The number of consecutive checks without a received byte before the server counts as stalled: 1.25 s. */
const SILENT_LOOKS = 5;

export class Pulse {
  readonly #connection: Pick<NatsConnection, 'flush' | 'stats'>;
  readonly #clock: Clock;
  readonly #onSilent: () => void;
  #timer: Timer | undefined;
  #lookedAt = 0;
  #silent = 0;
  #heardBytes = 0;
  #asked = false;
  /** Incremented on each stop, so that replies to pings from an earlier connection are ignored. */
  #life = 0;

  constructor(connection: Pick<NatsConnection, 'flush' | 'stats'>, clock: Clock, onSilent: () => void) {
    this.#connection = connection;
    this.#clock = clock;
    this.#onSilent = onSilent;
  }

  /** True if a reply is already overdue. */
  get isWeak(): boolean {
    return this.#silent > 0;
  }

  start(): void {
    this.stop();
    this.#silent = 0;
    this.#lookedAt = this.#clock.monotonic();
    this.#next();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#asked = false;
    this.#life += 1;
  }

  #next(): void {
    this.#timer = this.#clock.after(LOOK_MS, () => this.#look());
  }

  #look(): void {
    const now = this.#clock.monotonic();
    const isOnTime = now - this.#lookedAt < 2 * LOOK_MS;
    this.#lookedAt = now;
    const { inBytes } = this.#connection.stats();
    const isSilent = this.#asked && inBytes === this.#heardBytes;
    this.#heardBytes = inBytes;
    if (!isSilent) this.#silent = 0;
    else if (isOnTime) this.#silent += 1;
    if (this.#silent >= SILENT_LOOKS) {
      this.stop();
      this.#onSilent();
      return;
    }
    if (!this.#asked) this.#ask();
    this.#next();
  }

  #ask(): void {
    const life = this.#life;
    this.#asked = true;
    const answered = () => {
      if (life === this.#life) this.#asked = false;
    };
    this.#connection.flush().then(answered, () => {});
  }
}
