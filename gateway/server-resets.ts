// A client stops a watch by resetting its HTTP/2 stream. By default, Node.js fails a connection, with all its other
// requests, after 1,000 resets beyond 33 a second. The gateway needs no such limit, since a request counts against its
// connection until its handler has returned.
//
// Before Node.js 22.10 the limit cannot be raised, but it does not apply after a GOAWAY. There the gateway sends one in
// time: open requests continue, and the client sends further ones on a new connection.
import type { Clock } from '../messaging/ports.ts';

/** The server options that raise the limit beyond what a client can send. */
export const RESET_OPTIONS = { streamResetBurst: 1e9, streamResetRate: 1e9 };

const [MAJOR = 0, MINOR = 0] = process.versions.node.split('.').map(Number);
const HAS_RESET_OPTIONS = MAJOR > 22 || (MAJOR === 22 && MINOR >= 10);
/** Below Node's limit, because resets are reported late, and those of finished streams not at all. */
const BURST = 700;
const PER_SECOND = 16;

/** A token bucket for the resets of one connection. */
export class ResetBudget {
  private readonly clock: Clock;
  private tokens = BURST;
  private updatedAt: number;

  constructor(clock: Clock) {
    this.clock = clock;
    this.updatedAt = clock.monotonic();
  }

  /** Counts a reset. Returns false if the connection must take no further requests. */
  take(): boolean {
    if (HAS_RESET_OPTIONS) return true;
    const now = this.clock.monotonic();
    this.tokens = Math.min(BURST, this.tokens + ((now - this.updatedAt) * PER_SECOND) / 1_000) - 1;
    this.updatedAt = now;
    return this.tokens > 0;
  }
}
