// Lets pods reach a NATS server that listens only on loopback. The node listens on the same port of its bridge address,
// so that the URL in a running container stays valid when the agent restarts, and copies bytes in both directions.
// Isolated pods connect to another port of that address, wherever the servers are.
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import type { ConnectedPod, NatsConnections, NatsRelay } from '../../actors/node/ports/proxy.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { gatewayAddress } from '../../schemas/pod-gateway.ts';
import type { PodCredential } from '../../schemas/protocols/nats-identity.ts';
import type { PodTraffic } from '../../schemas/protocols/nats-traffic.ts';
import { isOnThisNode } from './api-relay.ts';
import {
  abortSockets,
  addressOf,
  closeAccepted,
  parseUrl,
  type ServerAddress,
  socketInodes,
  socketsTo,
} from './nats-connections.ts';
import { IsolationProxy } from './nats-isolation/proxy.ts';

const MAX_CONNECTIONS = 4_096;
const MAX_POD_CONNECTIONS = 256;
const ISOLATION_PORT = 10_422;

type Serve = (socket: Socket) => unknown;

interface RelayOptions {
  readonly hasBridge: boolean;
  /** Resolves to the processes of a cgroup. */
  readonly pidsOf: (cgroup: string) => Promise<number[]>;
  readonly signal: AbortSignal;
}

export class RealNatsRelay implements NatsRelay {
  private readonly signal: AbortSignal;
  private readonly pidsOf: RelayOptions['pidsOf'];
  private readonly proxy = new IsolationProxy();
  private readonly subscribers = new Set<(uid: string) => void>();
  private readonly listeners = new Map<number, Promise<void>>();
  /** Open connections and their source addresses. */
  private readonly sockets = new Map<Socket, string>();
  /** Pods are adopted before the bridge has its address. Undefined without a bridge. */
  private readonly podCIDR: Promise<string> | undefined;
  /** Called when the bridge has its address. */
  setPodCidr: (podCIDR: string) => void = () => {};

  /** Relays until `signal` is aborted. */
  constructor({ hasBridge, pidsOf, signal }: RelayOptions) {
    this.pidsOf = pidsOf;
    this.signal = signal;
    this.proxy.onSubscribed = (uid) => {
      for (const listener of this.subscribers) listener(uid);
    };
    this.podCIDR = hasBridge ? new Promise((resolve) => (this.setPodCidr = resolve)) : undefined;
    signal.addEventListener('abort', () => {
      for (const socket of this.sockets.keys()) socket.destroy();
    });
  }

  async urlForPods(text: string): Promise<string> {
    const url = parseUrl(text);
    const { host, port } = addressOf(url);
    if (!/^(localhost|::1?|0\.0\.0\.0|127(\.\d+){3})$/.test(host)) return text;
    const podCIDR = await this.podCIDR;
    if (podCIDR === undefined) {
      const reason = `the NATS server listens on ${host}, and this node has no bridge to relay it on`;
      throw new TroupeError('SETUP', `${reason}: use an address that pods can reach, such as with --listen`);
    }
    url.hostname = gatewayAddress(podCIDR);
    await this.listenOnce(podCIDR, port, (socket) => relay(socket, { host, port })).catch((error) => {
      // The server has this port on loopback, so the port is taken if it listens on all addresses.
      if (error.code !== 'EADDRINUSE')
        throw new TroupeError('SETUP', `cannot listen on ${url.hostname}:${port}: ${error.code}`);
    });
    return url.href;
  }

  async isolate(uid: string, credential: PodCredential): Promise<PodCredential> {
    const substitute = await this.proxy.admit(uid, credential);
    const podCIDR = await this.podCIDR;
    if (podCIDR === undefined)
      throw new TroupeError(
        'SETUP',
        'the pod is isolated, and this node has no bridge for the proxy to listen on',
      );
    const address = `${gatewayAddress(podCIDR)}:${ISOLATION_PORT}`;
    await this.listenOnce(podCIDR, ISOLATION_PORT, (socket) => this.proxy.serve(socket)).catch((error) => {
      throw new TroupeError('SETUP', `cannot listen on ${address}: ${error.code}`);
    });
    return { ...substitute, servers: [`nats://${address}`] };
  }

  release(uid: string): void {
    this.proxy.release(uid);
  }

  async traffic(): Promise<ReadonlyMap<string, PodTraffic>> {
    return this.proxy.traffic();
  }

  onSubscribed(listener: (uid: string) => void): () => void {
    this.subscribers.add(listener);
    return () => void this.subscribers.delete(listener);
  }

  async connectionsOf({ ips, pid, cgroup }: ConnectedPod, urls: readonly string[]): Promise<NatsConnections> {
    const servers = urls.map((url) => addressOf(parseUrl(url)));
    const podCIDR = await this.podCIDR;
    const bridge = podCIDR && gatewayAddress(podCIDR);
    const isRelayed = ({ host, port }: ServerAddress) =>
      !cgroup && host === bridge && this.listeners.has(port);
    const accepted = [...this.sockets]
      .filter(([, source]) => !cgroup && ips.includes(source))
      .map(([socket]) => socket);
    const inside = cgroup ? process.pid : pid;
    if (inside === undefined) {
      if (servers.every(isRelayed)) return { close: () => closeAccepted(accepted) };
      throw new TroupeError('SETUP', "the runtime reports no process of the pod's sandbox");
    }
    // A client that started at the relay can have moved to a server that was announced to it.
    const direct = (await socketsTo(servers, inside)).filter(({ peer }) => !isRelayed(peer));
    const inodes = cgroup && (await socketInodes(await this.pidsOf(cgroup)));
    const own = inodes ? direct.filter(({ inode }) => inodes.has(inode)) : direct;
    return {
      close: async () => void (await Promise.all([closeAccepted(accepted), abortSockets(own, inside)])),
    };
  }

  private listenOnce(podCIDR: string, port: number, serve: Serve): Promise<void> {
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

  /** A deleted pod does not close its connections, but the server does when its pings get no reply. */
  private accept(socket: Socket, podCIDR: string, serve: Serve): void {
    const source = socket.remoteAddress ?? '';
    socket.on('error', () => {});
    const open = [...this.sockets.values()].filter((other) => other === source).length;
    if (!isOnThisNode(source, podCIDR) || open >= MAX_POD_CONNECTIONS) return void socket.destroy();
    this.sockets.set(socket, source);
    socket.on('close', () => this.sockets.delete(socket));
    serve(socket);
  }
}

function relay(socket: Socket, target: { host: string; port: number }): void {
  const server = connect({ ...target, noDelay: true });
  server.on('error', () => {});
  server.on('close', () => socket.destroySoon());
  socket.on('close', () => server.destroySoon());
  socket.pipe(server).pipe(socket);
}
