// Lets pods reach a Kubernetes API that listens only on loopback. The node listens on its bridge address and relays
// each connection over NATS to a gateway. TLS stays between the pod and the gateway.

import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import type { ApiRelay, Target, WithdrawnGateway } from '../../actors/node/ports/proxy.ts';
import type { World } from '../../messaging/ports.ts';
import { openStream } from '../../messaging/stream/index.ts';
import { splice, TUNNEL } from '../../messaging/stream/tunnel.ts';
import { gatewayAddress } from '../../schemas/pod-gateway.ts';
import { bindAddress } from './in-docker.ts';
import { isOnThisNode } from './pod-listeners.ts';
import { resetConnections } from './reset-connections.ts';

/** The port that NetworkPolicies usually allow for the API. Any free port is used if it is taken. */
const PORT = 6443;
const MAX_CONNECTIONS = 1_024;
/** With HTTP/1.1, a controller holds one connection per watch. */
const MAX_POD_CONNECTIONS = 256;
/** A deleted pod does not close its connections. */
const KEEP_ALIVE_MS = 30_000;
/**
 * If another machine can serve it, a connection to a silent host ends sooner. An ingress controller would otherwise
 * miss that the endpoints on that host's machine are gone. It exceeds the 5 s between the keepalives of 0.5.
 */
const FAILOVER_LIMITS = { ...TUNNEL.limits, silenceMs: 6_500 };

export class RealApiRelay implements ApiRelay {
  private readonly world: World;
  private readonly subject: string;
  private readonly natsServers: (() => Promise<readonly string[]>) | undefined;
  /** Open connections and their source addresses. */
  private readonly sockets = new Map<Socket, string>();
  private listening: { podCIDR: string; server: Server; target: Target } | undefined;

  constructor(world: World, subject: string, natsServers?: () => Promise<readonly string[]>) {
    this.world = world;
    this.subject = subject;
    this.natsServers = natsServers;
  }

  async open(podCIDR: string): Promise<Target> {
    if (this.listening?.podCIDR === podCIDR) return this.listening.target;
    this.close();
    const ip = gatewayAddress(podCIDR);
    const options = { noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS };
    const server = createServer(options, (socket) => void this.relay(socket, podCIDR));
    server.maxConnections = MAX_CONNECTIONS;
    const listen = (port: number) => once(server.listen(port, ip), 'listening');
    // A gateway that listens on all addresses needs the port on this one too.
    await listen(bindAddress() ? 0 : PORT).catch(() => listen(0));
    server.on('error', () => {});
    const target = { ip, port: (server.address() as AddressInfo).port, isLocal: true };
    this.listening = { podCIDR, server, target };
    return target;
  }

  resetConnections(withdrawn: WithdrawnGateway): Promise<number> {
    return resetConnections(withdrawn);
  }

  close(): void {
    this.listening?.server.close();
    this.listening = undefined;
    for (const socket of this.sockets.keys()) socket.destroy();
  }

  private async relay(socket: Socket, podCIDR: string): Promise<void> {
    const { bus, clock, trace } = this.world;
    const source = socket.remoteAddress ?? '';
    socket.on('error', () => {});
    try {
      if (!isOnThisNode(source, podCIDR)) throw new Error('the client is not on this node');
      const open = [...this.sockets.values()].filter((other) => other === source).length;
      if (open >= MAX_POD_CONNECTIONS) throw new Error('the client has too many connections');
      this.sockets.set(socket, source);
      const opening = { bus, clock, subject: this.subject, data: new Uint8Array(), peer: 'the gateway' };
      const servers = (await this.natsServers?.().catch(() => undefined)) ?? [];
      const limits = servers.length > 1 ? FAILOVER_LIMITS : TUNNEL.limits;
      await splice(await openStream({ ...TUNNEL, ...opening, limits }), socket);
    } catch (error) {
      trace.log('debug', 'closed a connection to the Kubernetes API', { source, message: String(error) });
    } finally {
      this.sockets.delete(socket);
      socket.destroy();
    }
  }
}
