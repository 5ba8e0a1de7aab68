// The Service routes of one node, and the port that installs them on the computer. Their addresses and names are
// already validated and safe to use in packet filter rules.
import type { PodCredential } from '../../../schemas/protocols/nats-identity.ts';
import type { PodDrain, PodTraffic } from '../../../schemas/protocols/nats-traffic.ts';

/** The address and port of one endpoint, usually a pod. */
export interface Target {
  readonly ip: string;
  readonly port: number;
  /** The endpoint is on this node. */
  readonly isLocal: boolean;
}

/** One port of one Service. */
export interface PortRoute {
  /** A unique key, such as `default/web/tcp/80`. */
  readonly id: string;
  readonly protocol: 'tcp' | 'udp';
  /** The Service port. */
  readonly port: number;
  /** Absent if another Service uses this IP. */
  readonly clusterIP?: string;
  readonly externalIPs: readonly string[];
  /** The load balancer IPs. If `isRestricted` is set, only clients in `sourceRanges` may use them. */
  readonly balancerIPs: readonly string[];
  /** The creation timestamp of a LoadBalancer Service. */
  readonly createdAt?: string;
  readonly sourceRanges: readonly string[];
  readonly isRestricted: boolean;
  /** Served on all addresses of every node. */
  readonly nodePort?: number;
  /** The endpoints to route to. If there are none, packets are rejected. */
  readonly targets: readonly Target[];
  /** The endpoints for a Local traffic policy. If there are none, such traffic is not forwarded. */
  readonly local: readonly Target[];
  /** `internalTrafficPolicy: Local`: in-cluster traffic uses only this node's endpoints. */
  readonly isInsideLocal: boolean;
  /** `externalTrafficPolicy: Local`: external traffic uses only this node's endpoints and keeps its source address. */
  readonly isOutsideLocal: boolean;
  /**
   * How long a client sticks to its target after its last connection. If absent, each connection gets a random target.
   */
  readonly affinitySeconds?: number;
}

/** Routes by ID. An unchanged route keeps its object identity. */
export type PortRoutes = ReadonlyMap<string, PortRoute>;

/**
 * Routes Service traffic. The adapters include network/nftables/real-rules.ts and memory-rules.ts. Rules of other
 * programs are never changed.
 */
export interface PacketRules {
  /**
   * Replaces the installed routes. `ownCIDR` is this node's pod CIDR. Only the differences are written, atomically:
   * after a SETUP error nothing has changed. Existing connections continue. Resolves to warnings.
   */
  reconcile(ownCIDR: string, routes: PortRoutes): Promise<readonly string[]>;
  /** Whether the rules are unchanged since the last `reconcile`. If not, the next `reconcile` repairs them. */
  isIntact(): Promise<boolean>;
}

/** The node's own backend for the `kubernetes` Service, used while no gateway is exposed. */
export interface ApiRelay {
  /** Starts serving the pods of this CIDR, and resolves to the listening address. */
  open(podCIDR: string): Promise<Target>;
  /** @internal Resets this node's connections that the Service has routed to a gateway. Resolves to their number. */
  resetConnections?(withdrawn: WithdrawnGateway): Promise<number>;
  close(): void;
}

/** An exposed gateway to which the `kubernetes` Service no longer routes. */
export interface WithdrawnGateway {
  readonly service: Pick<Target, 'ip' | 'port'>;
  readonly gateway: Pick<Target, 'ip' | 'port'>;
  /** A process in the network namespace of each pod, by the pod's address. */
  readonly pods: ReadonlyMap<string, number>;
}

/** Where the connections of a pod are. */
export interface ConnectedPod {
  readonly uid: string;
  readonly ips: readonly string[];
  /** A process in the pod's network namespace, if the runtime reports one. */
  readonly pid?: number;
  /** Set for a pod on the host network, which has only the sockets of this cgroup's processes. */
  readonly cgroup?: string;
}

/** The connections that a pod had to NATS at one time. */
export interface NatsConnections {
  /** Closes those that are still open. Errors: `SETUP`. */
  close(): Promise<void>;
}

/** The address of the node's NATS proxy, and those at which a pod would reach the servers without it. */
export interface ProxyRoute {
  readonly proxy: Pick<Target, 'ip' | 'port'>;
  readonly servers: readonly Pick<Target, 'ip' | 'port'>[];
}

/** A new connection that the node has refused. `source` is the client's address. */
export interface NatsRefusal {
  readonly source: string;
  readonly reason: string;
}

/** Lets pods reach NATS: isolated pods through the node's proxy, and the others directly or through a relay. */
export interface NatsRelay {
  /** Resolves to the URL at which pods reach the server. Errors: `SETUP` if they cannot. */
  urlForPods(url: string): Promise<string>;
  /**
   * Connects for the pod with this UID, and resolves to the credential and server that the pod gets instead.
   * The servers of a credential that `isSaved` may be outdated. Errors: `SETUP`. Without this method, only the pods of
   * an exempt ServiceAccount start.
   */
  isolate?(uid: string, credential: PodCredential, isSaved?: boolean): Promise<PodCredential>;
  /** Forgets the pod's credential, if it has one. */
  release?(uid: string): void;
  /**
   * Ends an isolated pod's queue subscriptions, and resolves when it owes no reply. Never rejects.
   * @internal
   */
  drain?(uid: string, options: PodDrain): Promise<void>;
  /**
   * The counts of the isolated pods, by UID. Rejects while the proxy does not run.
   * @internal
   */
  traffic?(): Promise<ReadonlyMap<string, PodTraffic>>;
  /**
   * Calls `listener` after a pod's open subscriptions or consumers may have changed. Returns a function that ends this.
   * @internal
   */
  onSubscribed?(listener: (uid: string) => void): () => void;
  /**
   * Calls `listener` with the reason when the proxy has lost its connections, or cannot start.
   * @internal
   */
  onProxyFailure?(listener: (reason: string) => void): () => void;
  /**
   * Calls `listener` when a client has too many connections, or no server responds.
   * @internal
   */
  onRefusal?(listener: (refusal: NatsRefusal) => void): () => void;
  /**
   * Calls `listener` before `isolate` resolves with other servers than before.
   * @internal
   */
  onProxyRoute?(listener: (route: ProxyRoute) => void): () => void;
  /**
   * Whether one of these URLs accepts a connection.
   * @internal
   */
  isReachable?(urls: readonly string[]): Promise<boolean>;
  /**
   * Finds the pod's connections to these URLs. Errors: `SETUP`. Without this method, the servers close a connection
   * when its credential expires, and any change of the access revokes that credential.
   * @internal
   */
  connectionsOf?(pod: ConnectedPod, servers: readonly string[]): Promise<NatsConnections>;
}
