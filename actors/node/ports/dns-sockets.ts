// The port through which the DNS server uses the network. The adapters real-sockets.ts and memory-sockets.ts pass the
// same conformance spec.

/** The IPv4 or IPv6 address and the port of a DNS server. */
export interface Place {
  readonly address: string;
  readonly port: number;
}

/** Returns the response to a query, or undefined to send none. Never rejects. */
export type Answering = (bytes: Uint8Array, way: Way) => Promise<Uint8Array | undefined>;

export interface Exchange {
  readonly server: Place;
  readonly bytes: Uint8Array;
  readonly way: Way;
  readonly timeoutMs: number;
  /** Messages that fail this check are ignored, because any sender can spoof a datagram. */
  readonly isAnswer: (bytes: Uint8Array) => boolean;
}

export interface NameSockets {
  /** Serves queries over UDP and TCP. Calls `onEnd` with the reason if the listener fails later. Rejects with SETUP. */
  listen(place: Place, answer: Answering, onEnd: (why: string) => void): Promise<NameListener>;
  /** Sends a query from a new source port and returns the response. Rejects with UNAVAILABLE or TIMEOUT. */
  exchange(question: Exchange): Promise<Uint8Array>;
}

export interface NameListener {
  readonly place: Place;
  close(): Promise<void>;
}

export type Way = 'udp' | 'tcp';
