// The port through which the agent installs the routes to the pods of other computers.

/** The IANA port for VXLAN. This UDP port must be open between computers on different subnets. */
export const VXLAN_PORT = 4789;

/** The route to the pods of one other computer. `how` is its mode. */
export interface PodRoute {
  /** The computer's pod CIDR, such as `10.244.2.0/24`. */
  readonly podCIDR: string;
  /** The computer's InternalIP. */
  readonly via: string;
  readonly how: 'direct' | 'vxlan';
}

/**
 * The computer's routes to the pods of other nodes. The adapters are real-routes.ts and memory-routes.ts. Routes of
 * other programs are never changed.
 */
export interface PodRoutes {
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  /** The CIDRs of the subnets that this computer reaches without a router. */
  segments(): Promise<string[]>;
  /**
   * The `AllowedIPs` of all peers, if the node's address is on a WireGuard interface. WireGuard ignores a route's
   * gateway, and drops a packet to any other destination.
   */
  allowedRanges?(): Promise<readonly string[] | undefined>;
  /** Resolves to true if the node with this pod CIDR answers a packet from this node's pod CIDR. Never rejects. */
  probe?(podCIDR: string): Promise<boolean>;
  /**
   * Replaces this node's routes, writing only the differences. `ownCIDR` is this node's pod CIDR. If a route cannot be
   * installed, it installs the others and then rejects with SETUP.
   */
  reconcile(ownCIDR: string, routes: readonly PodRoute[]): Promise<void>;
  /** Lists this node's installed routes, sorted by CIDR. */
  list(): Promise<PodRoute[]>;
  /**
   * Lists the routes of other programs that take precedence for these CIDRs: `10.244.2.0/24 via 192.0.2.7 dev eth1`.
   */
  foreign(ranges: readonly string[]): Promise<string[]>;
}

/** For a node whose pod network Troupe does not manage. The node still tracks its peers but installs no routes. */
export const NO_ROUTES: PodRoutes = {
  segments: async () => [],
  reconcile: async () => {},
  list: async () => [],
  foreign: async () => [],
};

export function sameRoute(left: PodRoute, right: PodRoute): boolean {
  return left.podCIDR === right.podCIDR && left.via === right.via && left.how === right.how;
}
