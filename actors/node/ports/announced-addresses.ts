// The port through which a computer announces load balancer IPs in addition to its own addresses.

/**
 * The lifetime of an address without a lease. A dead agent cannot remove its addresses, so they must expire before
 * another node takes over, which happens after 40 s without a heartbeat. A restarted agent renews them in time.
 */
export const ADDRESS_LIFETIME_SECONDS = 35;

export interface AnnouncedAddresses {
  /**
   * Announces exactly these addresses for {@link ADDRESS_LIFETIME_SECONDS}. New ones are advertised to the neighbours,
   * whose ARP caches may point to another computer. The addresses reach only Services, not the computer's own servers.
   * Addresses that other programs added are neither removed nor filtered. After a `SETUP` error, the computer announces
   * a subset of these addresses. Only a driver with `leases` is given `forMs`, a shorter lifetime.
   */
  reconcile(addresses: readonly string[], forMs?: number): Promise<void>;
  /** Checks that the computer could announce addresses, as far as possible without adding one. Errors: `SETUP`. */
  check(): Promise<void>;
  /** Without it, the addresses of a lost node move only after its grace period. */
  readonly leases?: AddressLeases;
}

/** `silent`: the server's computer accepts or refuses a connection, but the server sends nothing. */
export type ServerState = 'running' | 'silent' | 'unreachable';

/** What a computer needs to hold addresses for seconds at a time. */
export interface AddressLeases {
  /**
   * Gives the addresses of the last `reconcile` a new lifetime. A lifetime counts from the call, however long that
   * takes, and is rounded down to whole seconds. Errors: `SETUP`.
   */
  renew(forMs: number): Promise<void>;
  /** Returns those of the addresses that this computer lacks, and for which another one answers ARP. */
  answered(addresses: readonly string[]): Promise<string[]>;
  /** Opens a TCP connection to each of the cluster's NATS servers. Resolves within a second. */
  probeServers(): Promise<ServerState[]>;
}
