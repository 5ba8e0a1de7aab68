// Listens on a node's bridge address, and accepts a limited number of connections from that node's own pods.
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import { orElse } from '../../schemas/errors.ts';
import { contains } from '../../schemas/ipv4-range.ts';
import { gatewayAddress } from '../../schemas/pod-gateway.ts';
import { type OnRefusal, refuse } from './nats-isolation/refusal.ts';

const MAX_CONNECTIONS = 4_096;
const MAX_POD_CONNECTIONS = 256;
/** Half of all connections are reserved, so that each of a node's 256 addresses can have this many. */
const RESERVED_CONNECTIONS = 8;

type Serve = (socket: Socket) => unknown;

export class PodListeners {
  /** Open connections and their source addresses. */
  readonly sockets = new Map<Socket, string>();
  onRefusal: OnRefusal = () => {};
  private readonly signal: AbortSignal | undefined;
  private readonly listeners = new Map<number, Promise<void>>();

  /** `signal` closes the listeners and their connections. */
  constructor(signal?: AbortSignal) {
    this.signal = signal;
    signal?.addEventListener('abort', () => {
      for (const socket of this.sockets.keys()) socket.destroy();
    });
  }

  has(port: number): boolean {
    return this.listeners.has(port);
  }

  /** Idempotent for each port. */
  open(podCIDR: string, port: number, serve: Serve): Promise<void> {
    const listening = this.listeners.get(port) ?? this.listen(podCIDR, port, serve);
    this.listeners.set(port, listening);
    listening.catch(() => this.listeners.delete(port));
    return listening;
  }

  private async listen(podCIDR: string, port: number, serve: Serve): Promise<void> {
    const server = createServer({ noDelay: true }, (socket) => this.accept(socket, podCIDR, serve));
    server.maxConnections = MAX_CONNECTIONS;
    const address = { host: gatewayAddress(podCIDR), port, signal: this.signal };
    await once(server.listen(address), 'listening', { signal: this.signal });
    server.on('error', () => {});
  }

  private accept(socket: Socket, podCIDR: string, serve: Serve): void {
    const source = socket.remoteAddress ?? '';
    socket.on('error', () => {});
    const open = [...this.sockets.values()].filter((other) => other === source).length;
    const limit = this.sockets.size < MAX_CONNECTIONS / 2 ? MAX_POD_CONNECTIONS : RESERVED_CONNECTIONS;
    if (!isOnThisNode(source, podCIDR)) return void socket.destroy();
    if (open >= limit) {
      const when = limit === MAX_POD_CONNECTIONS ? '' : ` while its node has ${MAX_CONNECTIONS / 2} or more`;
      refuse(
        socket,
        `maximum connections exceeded: a pod may have ${limit} connections to NATS${when}`,
        this.onRefusal,
      );
      return;
    }
    this.sockets.set(socket, source);
    socket.on('close', () => this.sockets.delete(socket));
    serve(socket);
  }
}

/** Listing the interfaces needs a file descriptor, and a connection may have taken the last one. */
export function ownAddresses(): string[] {
  return Object.values(orElse({}, networkInterfaces)).flatMap(
    (one) => one?.map(({ address }) => address) ?? [],
  );
}

/** Other computers can route to the bridge address. `hostNetwork` pods use any address of this computer. */
export function isOnThisNode(source: string, podCIDR: string): boolean {
  return (source !== '' && contains(podCIDR, `${source}/32`)) || ownAddresses().includes(source);
}
