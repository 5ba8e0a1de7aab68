// Where a machine is asked over HTTP whether it has pods of a Service. Real adapter: real.ts; twin: memory.ts. One
// conformance spec holds for both.

export interface HealthAnswer {
  readonly status: 200 | 503;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

export interface HealthDoors {
  /** Answers every request at this port of all the machine's addresses. Rejects with SETUP when the port is taken. */
  open(port: number, answer: () => HealthAnswer): Promise<HealthDoor>;
}

export interface HealthDoor {
  /** Resolves when the port is free. */
  close(): Promise<void>;
}
