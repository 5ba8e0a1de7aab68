// The port for health check node ports: HTTP servers that report to a load balancer whether this node has endpoints of
// a Service. The adapters real.ts and memory.ts pass the same conformance spec.

export interface HealthResponse {
  readonly status: 200 | 503;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

export interface HealthServers {
  /** Answers every request to this port on all addresses of the computer. Rejects with SETUP if the port is in use. */
  open(port: number, answer: () => HealthResponse): Promise<HealthServer>;
}

export interface HealthServer {
  /** Resolves when the port is released. */
  close(): Promise<void>;
}
