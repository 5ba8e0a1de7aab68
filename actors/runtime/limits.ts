// The runtime's limits that can be overridden, with their unit, default and reason. Fixed ones stand beside their code.

export interface RuntimeLimits {
  /** Number of shards. Stored when the cluster is created and never changed. */
  readonly shards: number;
  /** Interval between a host's heartbeats. */
  readonly heartbeatMs: number;
  /** Time without a heartbeat after which other hosts take over a host's shards. */
  readonly leaseMs: number;
  /** A host that misses its own heartbeats for this long pauses its shards, well before others take over. */
  readonly selfFenceMs: number;
  /** Time allowed to finish in-flight work during a shard handover; the next owner retries the rest. */
  readonly releaseMs: number;
  /** How long rebalancing waits for the running promises, handlers and effects of a shard of a user's kind. */
  readonly rebalanceMs: number;
  /** Timeout of a request to another actor, including retries. */
  readonly requestTimeoutMs: number;
  /** Time without a reply after which a request may be lost; short, so that a moved shard is found quickly. */
  readonly attemptTimeoutMs: number;
  /** Compare-and-set attempts for one message before its sender gets a retryable error. */
  readonly commitAttempts: number;
  /** Changes kept in memory per kind, for watches that resume and for paged lists. */
  readonly watchBacklog: number;
  /** Bytes that those changes may hold, over all kinds. */
  readonly watchBacklogBytes: number;
  /** Bytes that the idle actors of one user's kind may take in a process. Above it, they stay only in the store. */
  readonly idleRecordBytes: number;
  /** How long a replaced or deleted secret value stays in the store, so that live watches still get it. */
  readonly secretHistoryMs: number;
  /** How long a tombstone outlasts its object's values: more than nats-server's sync interval of two minutes. */
  readonly tombstoneGraceMs: number;
}

export const RUNTIME_LIMITS: RuntimeLimits = {
  shards: 64,
  heartbeatMs: 1_000,
  leaseMs: 5_000,
  selfFenceMs: 3_500,
  releaseMs: 2_000,
  rebalanceMs: 300_000,
  requestTimeoutMs: 15_000,
  attemptTimeoutMs: 5_000,
  commitAttempts: 5,
  watchBacklog: 10_000,
  watchBacklogBytes: 64 * 1024 * 1024,
  idleRecordBytes: 16 * 1024 * 1024,
  secretHistoryMs: 2_000,
  tombstoneGraceMs: 150_000,
};

export interface ActorLimits {
  /** Maximum queued messages per actor; further ones are rejected with TOO_MANY_REQUESTS. Default: 256. */
  readonly mailbox: number;
  /** Idle time after which a settled actor is unloaded from memory. Default: 60,000. */
  readonly idleMs: number;
  /**
   * Retries of a step that throws, within `periodMs`, before the actor is quarantined. In your own kinds this applies
   * only to a request to delete: no other exception of a step quarantines the actor. Default: 5.
   */
  readonly intensity: number;
  /** The period in which those retries are counted. Default: 60,000. */
  readonly periodMs: number;
}

export const DEFAULT_LIMITS: ActorLimits = { mailbox: 256, idleMs: 60_000, intensity: 5, periodMs: 60_000 };
