// The port for health check node ports: HTTP servers that report to a load balancer whether this node has endpoints of
// a Service. The adapters real.ts and memory.ts pass the same conformance spec.

export interface HealthAnswer {
  readonly status: 200 | 503;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

export interface HealthDoors {
  /** Answers every request to this port on all addresses of the machine. Rejects with SETUP if the port is in use. */
  open(port: number, answer: () => HealthAnswer): Promise<HealthDoor>;
}

export interface HealthDoor {
  /** Resolves when the port is released. */
  close(): Promise<void>;
}
