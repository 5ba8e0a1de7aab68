// Notices that a server has gone silent, as after a power cut, a freeze or a partition.
//
// One watch covers all of the node's connections to a server, and bytes on any of them show that it is alive. After a
// second without any, the watch pings. If that has no answer, it dials the servers, this one first. It gives the server
// up only if another one greets instead, because closing a connection gains nothing while there is nowhere else to go.
//
// Silence is counted in ticks, and sockets are read between two ticks. So a late proxy waits longer.
import type { Clock, Timer } from '../../../messaging/ports.ts';

export const TICK_MS = 500;
const PING_TICKS = 2;
const DIAL_TICKS = 4;
/** A client with default options reconnects within about 2 s of that. */
const GIVE_UP_TICKS = 7;
/** After a pause of this length, a server on the same computer has probably been paused too. */
const LATE_MS = 1_000;

export interface Watched {
  /** Called every `TICK_MS`. */
  tick(): void;
  /** Pings the server, unless a ping is under way. Returns whether a healthy server's answer would be read. */
  ask(): boolean;
  /** Closes the connection, because its server is silent. */
  abandon(): void;
}

/** Which server greets first when this one has a head start. */
export type Greeter = 'same' | 'other' | 'none';

export class ServerWatch {
  private readonly clock: Clock;
  private readonly findGreeter: () => Promise<Greeter>;
  private readonly connections = new Set<Watched>();
  private timer: Timer | undefined;
  private silentTicks = 0;
  /** The dial of the current silence. */
  private search: { greeter?: Greeter } | undefined;

  constructor(clock: Clock, findGreeter: () => Promise<Greeter>) {
    this.clock = clock;
    this.findGreeter = findGreeter;
  }

  get isUsed(): boolean {
    return this.connections.size > 0;
  }

  /** The server has just greeted this connection. */
  add(connection: Watched): void {
    if (!this.isUsed) this.schedule();
    this.connections.add(connection);
    this.hear();
  }

  delete(connection: Watched): void {
    this.connections.delete(connection);
    if (!this.isUsed) this.timer?.cancel();
  }

  hear(): void {
    this.silentTicks = 0;
    this.search = undefined;
  }

  private schedule(): void {
    const dueMs = this.clock.monotonic() + TICK_MS;
    this.timer = this.clock.after(TICK_MS, () => {
      this.schedule();
      if (this.clock.monotonic() - dueMs >= LATE_MS) this.hear();
      for (const connection of this.connections) connection.tick();
      this.countSilence();
    });
  }

  private countSilence(): void {
    this.silentTicks += 1;
    if (this.silentTicks < PING_TICKS) return;
    const greeter = this.search?.greeter;
    if (greeter === 'same' || !this.ask()) return void this.hear();
    if (this.silentTicks < DIAL_TICKS) return;
    if (!this.search || greeter === 'none') void this.dial();
    if (greeter === 'other' && this.silentTicks >= GIVE_UP_TICKS)
      for (const connection of this.connections) connection.abandon();
  }

  /** An idle node pings on one connection, however many it has. */
  private ask(): boolean {
    const all = [...this.connections];
    if (this.silentTicks === PING_TICKS) return all.some((one) => one.ask());
    return all.filter((one) => one.ask()).length > 0;
  }

  private async dial(): Promise<void> {
    const search: { greeter?: Greeter } = {};
    this.search = search;
    search.greeter = await this.findGreeter();
  }
}
