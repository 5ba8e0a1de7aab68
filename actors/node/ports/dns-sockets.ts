// The name server's way to the network. Real adapter: real-sockets.ts; twin: memory-sockets.ts; one conformance spec
// holds for both.

/** Where a server listens or is asked. IPv4 or IPv6. */
export interface Place {
  readonly address: string;
  readonly port: number;
}

/** Undefined: say nothing. Never rejects. */
export type Answering = (bytes: Uint8Array, way: Way) => Promise<Uint8Array | undefined>;

export interface Exchange {
  readonly server: Place;
  readonly bytes: Uint8Array;
  readonly way: Way;
  readonly timeoutMs: number;
  /** What is none is waited past: anybody may send a datagram. */
  readonly isAnswer: (bytes: Uint8Array) => boolean;
}

export interface NameSockets {
  /** Takes questions by UDP and TCP; `onEnd` hears why when it ended by itself. Rejects with SETUP. */
  listen(place: Place, answer: Answering, onEnd: (why: string) => void): Promise<NameListener>;
  /** Sends a question from a port of its own. Rejects with UNAVAILABLE or TIMEOUT. */
  exchange(question: Exchange): Promise<Uint8Array>;
}

export interface NameListener {
  readonly place: Place;
  close(): Promise<void>;
}

export type Way = 'udp' | 'tcp';
