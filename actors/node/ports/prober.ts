// The port for network probes and HTTP lifecycle hooks. It reports the response or the failure message, and the caller
// decides what that means for the container. No request leaves a timer or socket behind. The adapters real.ts and
// simulated/prober.ts pass the same conformance spec.

/** The destination of a probe. `host` is an IP address or a hostname. */
export interface ProbeDestination {
  readonly host: string;
  readonly port: number;
  readonly timeoutMs: number;
}

export interface HttpProbeRequest extends ProbeDestination {
  /** Certificates are not verified. */
  readonly scheme: 'HTTP' | 'HTTPS';
  /** Starts with `/` and includes the query string. */
  readonly path: string;
  readonly headers: readonly { readonly name: string; readonly value: string }[];
}

export interface GrpcProbeRequest extends ProbeDestination {
  /** An empty string checks the server as a whole. */
  readonly service: string;
}

/** Why the probe got no response, in the kubelet's wording. */
export interface ProbeFailure {
  readonly failure: string;
}

export interface HttpProbeResponse {
  /** The status of the final response. Redirects to the same host are followed. */
  readonly status: number;
  /** Truncated to {@link MAX_PROBE_BODY_BYTES}. */
  readonly body: string;
}

export interface GrpcProbeResponse {
  /** `SERVING`, `NOT_SERVING`, `SERVICE_UNKNOWN`, `UNKNOWN`. */
  readonly serving: string;
}

/** Probes containers over the network. Never rejects. */
export interface Prober {
  http(request: HttpProbeRequest): Promise<HttpProbeResponse | ProbeFailure>;
  /** Resolves to undefined if the port accepts connections. */
  tcp(target: ProbeDestination): Promise<ProbeFailure | undefined>;
  /** Calls `grpc.health.v1.Health/Check`. */
  grpc(request: GrpcProbeRequest): Promise<GrpcProbeResponse | ProbeFailure>;
}

export const MAX_PROBE_BODY_BYTES = 10 * 1024;
export const MAX_PROBE_REDIRECTS = 10;
