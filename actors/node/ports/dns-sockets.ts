// The port through which the DNS server uses the network. The adapters real-sockets.ts and memory-sockets.ts pass the
// same conformance spec. `place` is the address and port of a listener, and `way` is the transport of a query.

/** The IPv4 or IPv6 address and the port of a DNS server. */
export interface DnsEndpoint {
  readonly address: string;
  readonly port: number;
}

/** Returns the response to a query, or undefined to send none. Never rejects. */
export type DnsResponder = (bytes: Uint8Array, transport: DnsTransport) => Promise<Uint8Array | undefined>;

export interface DnsExchange {
  readonly server: DnsEndpoint;
  readonly bytes: Uint8Array;
  readonly way: DnsTransport;
  readonly timeoutMs: number;
  /** Messages that fail this check are ignored, because any sender can spoof a datagram. */
  readonly isAnswer: (bytes: Uint8Array) => boolean;
}

export interface DnsSockets {
  /** Serves queries over UDP and TCP. Calls `onEnd` with the reason if the listener fails later. Rejects with SETUP. */
  listen(place: DnsEndpoint, answer: DnsResponder, onEnd: (reason: string) => void): Promise<DnsListener>;
  /** Sends a query from a new source port and returns the response. Rejects with UNAVAILABLE or TIMEOUT. */
  exchange(request: DnsExchange): Promise<Uint8Array>;
}

export interface DnsListener {
  readonly place: DnsEndpoint;
  close(): Promise<void>;
}

export type DnsTransport = 'udp' | 'tcp';
