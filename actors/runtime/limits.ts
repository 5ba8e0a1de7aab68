// The runtime's limits that can be overridden, with their unit, default and reason. Fixed ones stand beside their code.

export interface RuntimeLimits {
  /**
   * Actors are divided into this many shards, which move between hosts as units. The number is fixed when the store is
   * created. Default: 64.
   */
  readonly shards: number;
  /** A host tells the others at this interval that it is alive. Default: 1,000. */
  readonly heartbeatMs: number;
  /**
   * After this time without a host's heartbeat, the others take over its shards. They do so sooner if NATS has closed
   * its connection. Default: 5,000.
   */
  readonly leaseMs: number;
  /**
   * A host that misses its own heartbeats for this long pauses its shards, so that it stops before others take over.
   * Keep it between `heartbeatMs` and `leaseMs`. Default: 3,500.
   */
  readonly selfFenceMs: number;
  /** In a handover, a shard has this long to finish its work. The next owner retries the rest. Default: 2,000. */
  readonly releaseMs: number;
  /**
   * When replicas join or leave, a shard of your kinds waits this long for its running promises, handlers and effects,
   * because its move aborts them. Default: 300,000.
   */
  readonly rebalanceMs: number;
  /** A request to another actor fails after this time, which includes its retries. Default: 15,000. */
  readonly requestTimeoutMs: number;
  /**
   * After this time without a reply, a request may be sent again. It is short, so that a moved shard is found quickly.
   * Default: 5,000.
   */
  readonly attemptTimeoutMs: number;
  /** After this many compare-and-set attempts for one message, its sender gets a retryable error. Default: 5. */
  readonly commitAttempts: number;
  /**
   * A host keeps this many recent changes of each kind in memory, so that watches can resume and paged lists can
   * continue. Default: 10,000.
   */
  readonly watchBacklog: number;
  /** The changes of `watchBacklog` may take this many bytes, over all kinds. Default: 64 MiB. */
  readonly watchBacklogBytes: number;
  /**
   * The idle actors of each of your kinds may take this many bytes in a process. Beyond that they stay only in the
   * store, so that a large kind need not fit in memory. Default: 16 MiB.
   */
  readonly idleRecordBytes: number;
  /**
   * A replaced or deleted secret value stays in the store this long, so that open watches still get it. Default: 2,000.
   */
  readonly secretHistoryMs: number;
  /**
   * The marker of a deletion outlasts the object's values by this time, which must exceed nats-server's sync interval
   * of two minutes. Default: 150,000.
   */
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
  /** An actor queues this many messages, and rejects further ones with `TOO_MANY_REQUESTS`. Default: 256. */
  readonly mailbox: number;
  /**
   * An actor without pending work is unloaded after this idle time, to free memory. Its next message loads it again.
   * Default: 60,000.
   */
  readonly idleMs: number;
  /**
   * A step that throws is retried this many times within `periodMs`, and then the actor is quarantined. In your own
   * kinds this applies only to a request to delete, and no other exception quarantines the actor. Default: 5.
   */
  readonly intensity: number;
  /** The retries of `intensity` are counted over this period. Default: 60,000. */
  readonly periodMs: number;
}

export const DEFAULT_LIMITS: ActorLimits = { mailbox: 256, idleMs: 60_000, intensity: 5, periodMs: 60_000 };
