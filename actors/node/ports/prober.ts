// What a node asks of a container over the network: the port behind probes and HTTP hooks. It tells what was answered
// and in which words an attempt failed; what that means for the container is decided elsewhere. Real adapter: real.ts;
// twin: simulated/prober.ts. One conformance spec holds for both. Each question leaves no timer and no socket behind.

/** Where a question goes. `host` is an address or a name. */
export interface Place {
  readonly host: string;
  readonly port: number;
  readonly timeoutMs: number;
}

export interface HttpQuestion extends Place {
  /** A certificate is not verified. */
  readonly scheme: 'HTTP' | 'HTTPS';
  /** With its query, beginning with `/`. */
  readonly path: string;
  readonly headers: readonly { readonly name: string; readonly value: string }[];
}

export interface GrpcQuestion extends Place {
  /** Empty: the server as a whole. */
  readonly service: string;
}

/** Why there was no answer, in the words that users of Kubernetes know. */
export interface NoAnswer {
  readonly failure: string;
}

export interface HttpAnswer {
  /** That of the last answer: redirections on the same host are followed. */
  readonly status: number;
  /** At most {@link LONGEST_BODY_BYTES} of it. */
  readonly body: string;
}

export interface GrpcAnswer {
  /** `SERVING`, `NOT_SERVING`, `SERVICE_UNKNOWN`, `UNKNOWN`. */
  readonly serving: string;
}

/** Asks containers over the network. Never rejects. */
export interface Prober {
  http(question: HttpQuestion): Promise<HttpAnswer | NoAnswer>;
  /** Undefined: the port takes connections. */
  tcp(place: Place): Promise<NoAnswer | undefined>;
  /** Asks `grpc.health.v1.Health/Check`. */
  grpc(question: GrpcQuestion): Promise<GrpcAnswer | NoAnswer>;
}

export const LONGEST_BODY_BYTES = 10 * 1024;
export const MOST_REDIRECTIONS = 10;
