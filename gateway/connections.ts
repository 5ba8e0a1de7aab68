// Bounds a gateway's connections. A connection has no user until its first authorized request. At the limit, the oldest
// such connection is closed to make room, so clients that only connect cannot lock out a health check or a user.
import type { FairQueue } from '../actors/flow-control/fair-queue.ts';
import { type FlowControl, tenantOf } from '../actors/flow-control/flow-control.ts';
import { isAdministrator, type UserInfo } from '../schemas/access/user.ts';
import type { GatewayLimits } from './limits.ts';
import type { Socket } from './server.ts';

/** The parts of the limit for limited users and for administrators. The rest is for connections without a user. */
const USERS_SHARE = 5 / 8;
const ADMINISTRATORS_SHARE = 2 / 8;

export class Connections {
  private readonly limit: number;
  private readonly users: FairQueue;
  private readonly administrators: FairQueue;
  /** By the client's address and port, which the TCP socket and its TLS socket have in common. Oldest first. */
  private readonly anonymous = new Map<string, Socket>();
  private readonly identified = new WeakSet<Socket>();

  constructor(control: FlowControl, { connections }: GatewayLimits) {
    this.limit = connections;
    const pool = (capacity: () => number) =>
      control.queue('connections', { subject: 'connections of this user', capacity });
    this.users = pool(() => connections * USERS_SHARE);
    // Administrators also get what the users leave.
    this.administrators = pool(() => connections * (USERS_SHARE + ADMINISTRATORS_SHARE) - this.users.used);
  }

  /** Takes a new TCP connection. */
  add(socket: Socket): void {
    const key = keyOf(socket);
    const [oldest] = this.anonymous;
    if (oldest && this.anonymous.size + this.users.used + this.administrators.used >= this.limit) {
      this.anonymous.delete(oldest[0]);
      oldest[1].destroy();
    }
    this.anonymous.set(key, socket);
    socket.once('close', () => this.anonymous.get(key) === socket && this.anonymous.delete(key));
  }

  hasUser(socket: Socket): boolean {
    return this.identified.has(socket);
  }

  /** Counts a TLS connection for the user of its first request. Errors: `TOO_MANY_REQUESTS`. */
  identify(socket: Socket, user: UserInfo): void {
    if (this.identified.has(socket) || socket.destroyed) return;
    const pool = isAdministrator(user) ? this.administrators : this.users;
    socket.once('close', pool.take(tenantOf(user), 1));
    this.identified.add(socket);
    this.anonymous.delete(keyOf(socket));
  }
}

function keyOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}
