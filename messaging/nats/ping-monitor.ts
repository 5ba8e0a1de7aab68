// Pings the connected NATS server to detect a stall. A paused or partitioned server keeps its connection open but sends
// nothing, and failing over to another server is cheaper than waiting. A check that runs late does not count, so a
// process that was itself paused or busy does not blame the server. A server that answers slowly gets more time.
import type { NatsConnection } from '@nats-io/transport-node';
import type { Clock, Timer } from '../ports.ts';

const CHECK_INTERVAL_MS = 250;
/** The number of consecutive checks without a received byte before the server counts as stalled: 1.25 s. */
const MAX_SILENT_CHECKS = 5;
/** The assumed round trip after a switch of servers, until a ping has measured it: all servers may be slow. */
const UNKNOWN_ROUND_TRIP_CHECKS = 10;
const MAX_ROUND_TRIP_CHECKS = 20;

export class PingMonitor {
  readonly #connection: Pick<NatsConnection, 'flush' | 'stats'>;
  readonly #clock: Clock;
  readonly #onSilent: () => void;
  #timer: Timer | undefined;
  #checkedAt = 0;
  #silentChecks = 0;
  /** The checks that the last answered ping took, and that the pending one has taken. */
  #roundTripChecks = 0;
  #pendingChecks = 0;
  #receivedBytes = 0;
  #isPingPending = false;
  /** Incremented on each stop, so that replies to pings from an earlier connection are ignored. */
  #generation = 0;

  constructor(connection: Pick<NatsConnection, 'flush' | 'stats'>, clock: Clock, onSilent: () => void) {
    this.#connection = connection;
    this.#clock = clock;
    this.#onSilent = onSilent;
  }

  get isRunning(): boolean {
    return this.#timer !== undefined;
  }

  start(): void {
    this.stop();
    this.#silentChecks = 0;
    this.#checkedAt = this.#clock.monotonic();
    this.#scheduleCheck();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#isPingPending = false;
    this.#generation += 1;
  }

  #scheduleCheck(): void {
    this.#timer = this.#clock.after(CHECK_INTERVAL_MS, () => this.#check());
  }

  #check(): void {
    const now = this.#clock.monotonic();
    const isOnTime = now - this.#checkedAt < 2 * CHECK_INTERVAL_MS;
    this.#checkedAt = now;
    const { inBytes } = this.#connection.stats();
    const isSilent = this.#isPingPending && inBytes === this.#receivedBytes;
    this.#receivedBytes = inBytes;
    if (!isSilent) this.#silentChecks = 0;
    else if (isOnTime) this.#silentChecks += 1;
    if (isOnTime) this.#pendingChecks += 1;
    if (this.#silentChecks >= MAX_SILENT_CHECKS + 2 * this.#roundTripChecks) {
      this.#roundTripChecks = UNKNOWN_ROUND_TRIP_CHECKS;
      this.stop();
      this.#onSilent();
      return;
    }
    if (!this.#isPingPending) this.#ping();
    this.#scheduleCheck();
  }

  #ping(): void {
    const generation = this.#generation;
    const sentAt = this.#clock.monotonic();
    this.#isPingPending = true;
    this.#pendingChecks = 0;
    const onPong = () => {
      if (generation !== this.#generation) return;
      this.#isPingPending = false;
      // A stall of this process skips checks, so only the elapsed time shows that the server has become faster.
      const elapsedChecks = Math.floor((this.#clock.monotonic() - sentAt) / CHECK_INTERVAL_MS);
      const checks = Math.max(this.#pendingChecks, Math.min(elapsedChecks, this.#roundTripChecks));
      this.#roundTripChecks = Math.min(checks, MAX_ROUND_TRIP_CHECKS);
    };
    this.#connection.flush().then(onPong, () => {});
  }
}
