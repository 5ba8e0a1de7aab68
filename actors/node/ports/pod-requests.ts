// The port for sending one HTTP or NATS request to a pod on this node, used by Services that are exposed as NATS
// subjects. No request leaves a timer or socket behind. The adapters real.ts and memory.ts pass the same conformance
// spec.

interface PodRequestBase {
  readonly host: string;
  readonly port: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
  /** The timeout for the whole request. */
  readonly timeoutMs: number;
  /** The maximum size of the response body. */
  readonly maxBytes: number;
}

export interface PodRequest extends PodRequestBase {
  readonly method: string;
  /** Starts with `/` and includes the query string. */
  readonly path: string;
}

export interface PodMessage extends PodRequestBase {
  readonly subject: string;
}

export interface PodResponse {
  readonly status: number;
  /** Names are lower case. Repeated headers are joined with commas. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
}

/**
 * Sends requests to pods. Rejects with UNAVAILABLE if the connection is refused or breaks, TIMEOUT if the outcome is
 * unknown, or TOO_LARGE if the response exceeds `maxBytes`.
 */
export interface PodRequests {
  request(podRequest: PodRequest): Promise<PodResponse>;
  /** Sends a NATS request to a pod that runs a NATS server. Rejects with UNAVAILABLE if there are no responders. */
  ask(podRequest: PodMessage): Promise<Omit<PodResponse, 'status'>>;
}
