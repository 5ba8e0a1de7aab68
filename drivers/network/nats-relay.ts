// Gives pods their addresses for NATS. An isolated pod gets that of the node's proxy, wherever the servers are. Any
// other gets the servers' own, unless a server listens only on loopback. The agent then listens on the same port of its
// bridge address, and copies bytes in both directions.
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type {
  ConnectedPod,
  NatsConnections,
  NatsRefusal,
  NatsRelay,
  ProxyRoute,
} from '../../actors/node/ports/proxy.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { gatewayAddress } from '../../schemas/pod-gateway.ts';
import type { PodCredential } from '../../schemas/protocols/nats-identity.ts';
import type { PodDrain, PodTraffic } from '../../schemas/protocols/nats-traffic.ts';
import {
  abortSockets,
  addressOf,
  closeAccepted,
  LOOPBACK,
  parseUrl,
  type ServerAddress,
  socketInodes,
  socketsTo,
} from './nats-connections.ts';
import { dialServer, type Servers } from './nats-isolation/upstream.ts';
import { PROXY_PORT } from './nats-proxy-protocol.ts';
import { PodListeners } from './pod-listeners.ts';

/** Pods that start within this time share one look at the servers. */
const INSPECTION_MS = 30_000;
const CONNECT_MS = 3_000;

export interface ProxyTarget {
  /** Resolves when the bridge has its address. */
  readonly podCIDR: Promise<string>;
  readonly onSubscribed: (uid: string) => void;
  readonly onRefusal: (refusal: NatsRefusal) => void;
  /** Called once for each outage and reason. */
  readonly onFailure: (reason: string) => void;
}

/** The node's proxy, as its agent sees it. */
export interface NodeProxy {
  /** What the proxy dials from the next admission on, whichever servers a pod's credential names. */
  servers: Servers | undefined;
  has(uid: string): boolean;
  admit(uid: string, credential: PodCredential): Promise<Omit<PodCredential, 'servers'>>;
  release(uid: string): void;
  closeConnections(uid: string, openAt: number): Promise<void>;
  drain(uid: string, options: PodDrain): Promise<void>;
  traffic(): Promise<ReadonlyMap<string, PodTraffic>>;
}

interface RelayOptions {
  readonly hasBridge: boolean;
  readonly proxyFor?: (target: ProxyTarget) => NodeProxy;
  /** Resolves to the processes of a cgroup. */
  readonly pidsOf: (cgroup: string) => Promise<number[]>;
  readonly signal: AbortSignal;
}

export class RealNatsRelay implements NatsRelay {
  private readonly options: RelayOptions;
  private readonly relays: PodListeners;
  /** Pods are adopted before the bridge has its address. Both are undefined without a bridge. */
  private readonly podCIDR: Promise<string> | undefined;
  private readonly proxy: NodeProxy | undefined;
  private readonly subscribed = new Listeners<string>();
  private readonly failures = new Listeners<string>();
  private readonly refusals = new Listeners<NatsRefusal>();
  private readonly routes = new Listeners<ProxyRoute>();
  private inspection:
    | { readonly key: string; readonly until: number; readonly done: Promise<void> }
    | undefined;
  readonly onSubscribed = this.subscribed.add;
  readonly onProxyFailure = this.failures.add;
  readonly onRefusal = this.refusals.add;
  readonly onProxyRoute = this.routes.add;
  /** Called when the bridge has its address. */
  setPodCidr: (podCIDR: string) => void = () => {};

  /** Relays until `signal` is aborted. The proxy keeps running. */
  constructor(options: RelayOptions) {
    this.options = options;
    this.relays = new PodListeners(options.signal);
    this.relays.onRefusal = (source, reason) => this.refusals.call({ source, reason });
    if (!options.hasBridge) return;
    this.podCIDR = new Promise((resolve) => (this.setPodCidr = resolve));
    const listeners = {
      onSubscribed: this.subscribed.call,
      onFailure: this.failures.call,
      onRefusal: this.refusals.call,
    };
    this.proxy = options.proxyFor?.({ ...listeners, podCIDR: this.podCIDR });
  }

  async urlForPods(text: string): Promise<string> {
    const url = parseUrl(text);
    const { host, port } = addressOf(url);
    if (!LOOPBACK.test(host)) return text;
    const podCIDR = await this.podCIDR;
    if (podCIDR === undefined) {
      const reason = `the NATS server listens on ${host}, and this node has no bridge to relay it on`;
      throw new TroupeError('SETUP', `${reason}: use an address that pods can reach, such as with --listen`);
    }
    url.hostname = gatewayAddress(podCIDR);
    await this.relays
      .open(podCIDR, port, (socket) => relay(socket, { host, port }))
      .catch((error) => {
        // The server has this port on loopback, so the port is taken if it listens on all addresses.
        if (error.code !== 'EADDRINUSE')
          throw new TroupeError('SETUP', `cannot listen on ${url.hostname}:${port}: ${error.code}`);
      });
    return url.href;
  }

  async isReachable(urls: readonly string[]): Promise<boolean> {
    const accepts = async (url: string) => {
      const socket = connect(addressOf(parseUrl(url))).on('error', () => {});
      await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_MS) }).finally(() =>
        socket.destroy(),
      );
      return true;
    };
    return Promise.any(urls.map(accepts)).catch(() => false);
  }

  async isolate(uid: string, credential: PodCredential, isSaved = false): Promise<PodCredential> {
    const { proxy } = this;
    if (!proxy)
      throw new TroupeError(
        'SETUP',
        'a node with --cri-socket has no bridge for the NATS proxy to listen on',
      );
    const { servers, ca, tlsFirst } = credential;
    if (!isSaved || !proxy.servers) proxy.servers = { servers, ca, tlsFirst };
    const [substitute] = await Promise.all([proxy.admit(uid, credential), this.inspect(proxy.servers)]);
    return { ...substitute, servers: [`nats://${gatewayAddress(await this.podCIDR!)}:${PROXY_PORT}`] };
  }

  release(uid: string): void {
    this.proxy?.release(uid);
  }

  async drain(uid: string, options: PodDrain): Promise<void> {
    if (this.proxy?.has(uid)) await this.proxy.drain(uid, options);
  }

  async traffic(): Promise<ReadonlyMap<string, PodTraffic>> {
    return this.proxy?.traffic() ?? new Map();
  }

  async connectionsOf(pod: ConnectedPod, urls: readonly string[]): Promise<NatsConnections> {
    const { uid, ips, pid, cgroup } = pod;
    const { proxy, relays } = this;
    const now = Date.now();
    if (proxy?.has(uid)) return { close: () => proxy.closeConnections(uid, now) };
    const servers = urls.map((url) => addressOf(parseUrl(url)));
    const podCIDR = await this.podCIDR;
    const bridge = podCIDR && gatewayAddress(podCIDR);
    const isRelayed = ({ host, port }: ServerAddress) => !cgroup && host === bridge && relays.has(port);
    const accepted = [...relays.sockets]
      .filter(([, source]) => !cgroup && ips.includes(source))
      .map(([socket]) => socket);
    const inside = cgroup ? process.pid : pid;
    if (inside === undefined) {
      if (servers.every(isRelayed)) return { close: () => closeAccepted(accepted) };
      throw new TroupeError('SETUP', "the runtime reports no process of the pod's sandbox");
    }
    // A client that started at the relay can have moved to a server that was announced to it.
    const direct = (await socketsTo(servers, inside)).filter(({ peer }) => !isRelayed(peer));
    const inodes = cgroup && (await socketInodes(await this.options.pidsOf(cgroup)));
    const own = inodes ? direct.filter(({ inode }) => inodes.has(inode)) : direct;
    return {
      close: async () => void (await Promise.all([closeAccepted(accepted), abortSockets(own, inside)])),
    };
  }

  /** Announces the route to these servers. Errors: `SETUP` if the proxy cannot be their client. */
  private inspect(target: Servers): Promise<void> {
    const [key, now] = [JSON.stringify(target), performance.now()];
    if (this.inspection?.key === key && now < this.inspection.until) return this.inspection.done;
    const announce = async () => {
      const route = await routeTo(target.servers, gatewayAddress(await this.podCIDR!));
      if (this.inspection?.key === key) this.routes.call(route);
    };
    const done = Promise.all([announce(), refuseClientCertificates(target)]).then(() => {});
    this.inspection = { key, until: now + INSPECTION_MS, done };
    return done;
  }
}

class Listeners<Value> {
  private readonly all = new Set<(value: Value) => void>();

  readonly add = (listener: (value: Value) => void): (() => void) => {
    this.all.add(listener);
    return () => void this.all.delete(listener);
  };

  readonly call = (value: Value): void => {
    for (const listener of this.all) listener(value);
  };
}

async function routeTo(urls: readonly string[], bridge: string): Promise<ProxyRoute> {
  const addressesOf = async (url: string) => {
    const { host, port } = addressOf(parseUrl(url));
    if (LOOPBACK.test(host)) return [{ ip: bridge, port }];
    const found = await lookup(host, { all: true, family: 4 }).catch(() => []);
    return found.map(({ address }) => ({ ip: address, port }));
  };
  return {
    proxy: { ip: bridge, port: PROXY_PORT },
    servers: (await Promise.all(urls.map(addressesOf))).flat(),
  };
}

/** A server that is down is no reason for a pod to wait. */
async function refuseClientCertificates(target: Servers): Promise<void> {
  const upstream = await dialServer(target.servers[0]!, target, AbortSignal.timeout(CONNECT_MS)).catch(
    () => undefined,
  );
  upstream?.socket.destroy();
  if (upstream?.info.tls_verify)
    throw new TroupeError(
      'SETUP',
      'the NATS servers require a client certificate, and the NATS proxy has none',
    );
}

function relay(socket: Socket, target: { host: string; port: number }): void {
  const server = connect({ ...target, noDelay: true });
  server.on('error', () => {});
  server.on('close', () => socket.destroySoon());
  socket.on('close', () => server.destroySoon());
  socket.pipe(server).pipe(socket);
}
