// The port that detects connections which were routed to a pod and that it has not accepted yet.

/** Where the pod is. */
export interface Arrival {
  readonly ip: string;
  /** A process in its network namespace. */
  readonly pid: number;
}

export interface Arrivals {
  /** Whether there are such connections. */
  areAwaited(pod: Arrival): Promise<boolean>;
}
