// Where the packets of Services go on one node, and the port that makes a machine lead them there. Addresses and names
// in it have been checked: they are safe in the words of a packet filter.

/** One pod, or whatever else answers, at one of its ports. */
export interface Target {
  readonly ip: string;
  readonly port: number;
  /** On this node. */
  readonly isLocal: boolean;
}

/** One port of one Service. */
export interface PortRoute {
  /** `default/web/tcp/80`, unique. */
  readonly id: string;
  readonly protocol: 'tcp' | 'udp';
  /** At the addresses of the Service. */
  readonly port: number;
  /** Absent when another Service has it. */
  readonly clusterIP?: string;
  readonly externalIPs: readonly string[];
  /** Addresses of load balancers, and who may come in by them; nobody named: everybody. */
  readonly balancerIPs: readonly string[];
  readonly sourceRanges: readonly string[];
  readonly isRestricted: boolean;
  /** At all addresses of every node. */
  readonly nodePort?: number;
  /** Where packets go; without any they are refused. */
  readonly targets: readonly Target[];
  /** Where those go that are to stay on this node; without any they are dropped. */
  readonly local: readonly Target[];
  /** Packets of the cluster stay on this node. */
  readonly isInsideLocal: boolean;
  /** Packets from outside stay on this node, and keep the address of who sent them. */
  readonly isOutsideLocal: boolean;
  /** A client stays with its target for so long after its last connection; absent: each connection is drawn anew. */
  readonly affinitySeconds?: number;
}

/** By their ids. One that is the same object as before has not changed. */
export type PortRoutes = ReadonlyMap<string, PortRoute>;

/**
 * Leads packets of Services. Real adapter: network/nftables/real-rules.ts; twin: memory-rules.ts. What others have put
 * into the machine's packet filter is never touched.
 */
export interface PacketRules {
  /**
   * From now on packets go this way; `own` is the range of this node's pods. Only what differs is written, and all of
   * it at once: on SETUP nothing has changed. Connections that stand go on. Resolves to what could not be done beside.
   */
  keep(own: string, routes: PortRoutes): Promise<readonly string[]>;
  /** Whether all is as it was kept last; if not, the next `keep` puts it right. */
  isIntact(): Promise<boolean>;
}

/** The node's own backend for the `kubernetes` Service, used while no gateway is exposed. */
export interface ApiRelay {
  /** Serves the pods of this range, and resolves to where it listens. */
  open(podCIDR: string): Promise<Target>;
  close(): void;
}
