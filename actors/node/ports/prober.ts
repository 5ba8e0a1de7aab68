// The port for network probes and HTTP lifecycle hooks. It reports the response or the failure message, and the caller
// decides what that means for the container. No request leaves a timer or socket behind. The adapters real.ts and
// simulated/prober.ts pass the same conformance spec.

/** The destination of a probe. `host` is an IP address or a hostname. */
export interface Place {
  readonly host: string;
  readonly port: number;
  readonly timeoutMs: number;
}

export interface HttpQuestion extends Place {
  /** Certificates are not verified. */
  readonly scheme: 'HTTP' | 'HTTPS';
  /** Starts with `/` and includes the query string. */
  readonly path: string;
  readonly headers: readonly { readonly name: string; readonly value: string }[];
}

export interface GrpcQuestion extends Place {
  /** An empty string checks the server as a whole. */
  readonly service: string;
}

/** Why the probe got no response, in the kubelet's wording. */
export interface NoAnswer {
  readonly failure: string;
}

export interface HttpAnswer {
  /** The status of the final response. Redirects to the same host are followed. */
  readonly status: number;
  /** Truncated to {@link LONGEST_BODY_BYTES}. */
  readonly body: string;
}

export interface GrpcAnswer {
  /** `SERVING`, `NOT_SERVING`, `SERVICE_UNKNOWN`, `UNKNOWN`. */
  readonly serving: string;
}

/** Probes containers over the network. Never rejects. */
export interface Prober {
  http(question: HttpQuestion): Promise<HttpAnswer | NoAnswer>;
  /** Resolves to undefined if the port accepts connections. */
  tcp(place: Place): Promise<NoAnswer | undefined>;
  /** Calls `grpc.health.v1.Health/Check`. */
  grpc(question: GrpcQuestion): Promise<GrpcAnswer | NoAnswer>;
}

export const LONGEST_BODY_BYTES = 10 * 1024;
export const MOST_REDIRECTIONS = 10;
