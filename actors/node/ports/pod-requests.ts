// One request to a pod of this node and its answer, by HTTP or NATS: the port behind Services that are NATS subjects.
// Real adapter: real.ts; twin: memory.ts. One conformance spec holds for both. Each request leaves no timer and no
// socket behind.

interface Asked {
  readonly host: string;
  readonly port: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
  /** Bound on the whole. */
  readonly timeoutMs: number;
  /** A longer answer is none. */
  readonly mostBytes: number;
}

export interface PodRequest extends Asked {
  readonly method: string;
  /** With its query, beginning with `/`. */
  readonly path: string;
}

export interface PodMessage extends Asked {
  readonly subject: string;
}

export interface PodAnswer {
  readonly status: number;
  /** Lower-case names; several of one name are joined by commas. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
}

/**
 * Asks a pod. Rejects with UNAVAILABLE (nobody takes the connection, or it breaks), TIMEOUT (perhaps done), TOO_LARGE
 * (the answer has more than `mostBytes`).
 */
export interface PodRequests {
  request(asked: PodRequest): Promise<PodAnswer>;
  /** The same of a pod that is a NATS server: who listens there answers; when nobody does, it is UNAVAILABLE. */
  ask(asked: PodMessage): Promise<Omit<PodAnswer, 'status'>>;
}
