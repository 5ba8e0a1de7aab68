// Paces TLS handshakes while several tenants are active, because each costs as much as several requests. A connection
// has no user yet, so client addresses take turns. Within one address the newest connection goes first: a client behind
// the same proxy or tunnel as a burst of connections then need not wait for that burst.
import { type FlowControl, PAUSE_FACTOR } from '../actors/flow-control/flow-control.ts';
import type { Socket } from './server.ts';

export class Handshakes {
  private readonly control: FlowControl;
  private readonly maxWaitMs: number;
  /** The waiting connections of each address, oldest first. The address that was served last is at the end. */
  private readonly queues = new Map<string, (() => void)[]>();
  private isBusy = false;

  constructor(control: FlowControl, maxWaitMs: number) {
    this.control = control;
    this.maxWaitMs = maxWaitMs;
  }

  /** Calls `startTls` now or in the connection's turn. Closes the connection if it waits too long. */
  add(socket: Socket, startTls: () => void): void {
    if (this.isBusy || this.control.isContended()) this.wait(socket, startTls);
    else startTls();
  }

  private wait(socket: Socket, startTls: () => void): void {
    const address = socket.remoteAddress ?? '';
    const enqueue = () => {
      const queue = this.queues.get(address) ?? [];
      queue.push(start);
      this.queues.set(address, queue);
      if (!this.isBusy) void this.serve();
    };
    const leave = () => {
      timer.cancel();
      socket.off('close', leave).off('readable', enqueue);
      const queue = this.queues.get(address) ?? [];
      const at = queue.lastIndexOf(start);
      if (at >= 0) queue.splice(at, 1);
      if (queue.length === 0) this.queues.delete(address);
    };
    const start = () => {
      leave();
      startTls();
    };
    const timer = this.control.clock.after(this.maxWaitMs, () => {
      this.control.countRejection('handshakes');
      socket.destroy();
    });
    // Most of the work is the reply to the client's first message. If that came later, the turn would not include it.
    socket.on('close', leave).once('readable', enqueue);
  }

  private async serve(): Promise<void> {
    this.isBusy = true;
    for (const [address, queue] of this.queues) {
      this.queues.delete(address);
      this.queues.set(address, queue);
      const since = this.control.clock.monotonic();
      queue.at(-1)!();
      await this.control.afterTurn(undefined, since, PAUSE_FACTOR);
    }
    this.isBusy = false;
  }
}
