// Lets pods reach a NATS server that listens only on loopback. The node listens on the same port of its bridge address,
// so that the URL in a running container stays valid when the agent restarts, and copies bytes in both directions.
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { NatsRelay } from '../../ports/proxy.ts';
import { isOnThisNode } from './api-relay.ts';
import { gatewayAddress } from './gateway.ts';

const MAX_CONNECTIONS = 4_096;
const MAX_POD_CONNECTIONS = 256;
const DEFAULT_PORTS: Readonly<Record<string, number>> = { 'ws:': 80, 'wss:': 443 };
const NATS_PORT = 4_222;

export class RealNatsRelay implements NatsRelay {
  private readonly signal: AbortSignal;
  private readonly listeners = new Map<string, Promise<void>>();
  /** Open connections and their source addresses. */
  private readonly sockets = new Map<Socket, string>();
  /** Pods are adopted before the bridge has its address. Undefined without a bridge. */
  private readonly podCIDR: Promise<string> | undefined;
  /** Called when the bridge has its address. */
  setPodCidr: (podCIDR: string) => void = () => {};

  /** Relays until `signal` is aborted. */
  constructor({ hasBridge, signal }: { hasBridge: boolean; signal: AbortSignal }) {
    this.signal = signal;
    this.podCIDR = hasBridge ? new Promise((resolve) => (this.setPodCidr = resolve)) : undefined;
    signal.addEventListener('abort', () => {
      for (const socket of this.sockets.keys()) socket.destroy();
    });
  }

  async urlForPods(text: string): Promise<string> {
    const url = new URL(text.includes('://') ? text : `nats://${text}`);
    const host = url.hostname.replace(/^\[|\]$/g, '');
    if (!/^(localhost|::1?|0\.0\.0\.0|127(\.\d+){3})$/.test(host)) return text;
    const podCIDR = await this.podCIDR;
    if (podCIDR === undefined) {
      const reason = `the NATS server listens on ${host}, and this node has no bridge to relay it on`;
      throw new TroupeError('SETUP', `${reason}: use an address that pods can reach, such as with --listen`);
    }
    const port = Number(url.port) || (DEFAULT_PORTS[url.protocol] ?? NATS_PORT);
    url.hostname = gatewayAddress(podCIDR);
    const key = `${url.hostname}:${port}`;
    const listening = this.listeners.get(key) ?? this.listen(podCIDR, { host, port });
    this.listeners.set(key, listening);
    await listening.catch((error: NodeJS.ErrnoException) => {
      this.listeners.delete(key);
      // The server has this port on loopback, so the port is taken if it listens on all addresses.
      if (error.code !== 'EADDRINUSE')
        throw new TroupeError('SETUP', `cannot listen on ${key}: ${error.code}`);
    });
    return url.href;
  }

  private async listen(podCIDR: string, target: { host: string; port: number }): Promise<void> {
    const server = createServer({ noDelay: true }, (socket) => this.relay(socket, podCIDR, target));
    server.maxConnections = MAX_CONNECTIONS;
    const address = { host: gatewayAddress(podCIDR), port: target.port, signal: this.signal };
    await once(server.listen(address), 'listening', { signal: this.signal });
    server.on('error', () => {});
  }

  /** A deleted pod does not close its connections, but the server does when its pings get no reply. */
  private relay(socket: Socket, podCIDR: string, target: { host: string; port: number }): void {
    const source = socket.remoteAddress ?? '';
    socket.on('error', () => {});
    const open = [...this.sockets.values()].filter((other) => other === source).length;
    if (!isOnThisNode(source, podCIDR) || open >= MAX_POD_CONNECTIONS) return void socket.destroy();
    this.sockets.set(socket, source);
    const server = connect({ ...target, noDelay: true });
    server.on('error', () => {});
    server.on('close', () => socket.destroySoon());
    socket.on('close', () => {
      this.sockets.delete(socket);
      server.destroySoon();
    });
    socket.pipe(server).pipe(socket);
  }
}
