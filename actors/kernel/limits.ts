// Every bound of the kernel, in one place: name, unit, default and why. Specs and embedders may hand in others.

export interface KernelLimits {
  /** Shards of all identities. Written into the cluster record once; never changes in a cluster's life. */
  readonly shards: number;
  /** How often a host says that it lives. */
  readonly heartbeatMs: number;
  /** A host not heard of for so long has lost its shards to the others. */
  readonly leaseMs: number;
  /** A host that does not hear itself for so long stops its own activations: well before others take over. */
  readonly selfFenceMs: number;
  /** Bound on finishing what is under way for a shard that is handed over; the rest is asked for by its next holder. */
  readonly releaseMs: number;
  /** Bound on one question to another actor, retries included. */
  readonly askMs: number;
  /** What is kept of a client's patience for the way back of the answer. */
  readonly answerMs: number;
  /** Bound on one try of a question: short, so that a moved shard is found soon. */
  readonly tryMs: number;
  /** Times a message is decided anew after losing the compare-and-set, before its sender is told to ask again. */
  readonly commitAttempts: number;
  /** A read that has waited so long for the store is answered with what this host has seen, and says so. */
  readonly newestMs: number;
  /** Changes kept in memory per kind, for watches that resume and for paged lists. */
  readonly watchBacklog: number;
  /** Bytes that those changes may hold, over all kinds. */
  readonly watchBacklogBytes: number;
  /** How long a read waits for a resource version that the store has not reached, as in Kubernetes. */
  readonly futureRevisionMs: number;
  /** Bytes of request bodies that a host works on at once; further requests get 429. */
  readonly requestBytes: number;
  /** Bound on asking nodes what they use, all together: less than a client waits before it asks again. */
  readonly usageMs: number;
  /** Nodes asked at a time. */
  readonly usageAtOnce: number;
  /** Kubernetes Events under way to the store; more are dropped and counted. */
  readonly notesInFlight: number;
  /** How long a Kubernetes Event is kept. */
  readonly eventTtlMs: number;
  /** How long a replaced or deleted Secret value stays in the store, so that live watches see every change. */
  readonly secretHistoryMs: number;
  /** How long a tombstone outlasts its object's values: more than nats-server's sync interval of two minutes. */
  readonly tombstoneGraceMs: number;
  /** Largest `replicas` of a workload, and largest `parallelism` of a Job. */
  readonly maxReplicas: number;
  /** Pods in the cluster, finished ones included. Creations that are in flight together can overshoot it. */
  readonly maxPods: number;
}

export const KERNEL_LIMITS: KernelLimits = {
  shards: 64,
  heartbeatMs: 1_000,
  leaseMs: 5_000,
  selfFenceMs: 3_500,
  releaseMs: 2_000,
  askMs: 15_000,
  answerMs: 500,
  tryMs: 5_000,
  commitAttempts: 5,
  newestMs: 1_000,
  watchBacklog: 10_000,
  watchBacklogBytes: 64 * 1024 * 1024,
  futureRevisionMs: 3_000,
  requestBytes: 64 * 1024 * 1024,
  usageMs: 3_500,
  usageAtOnce: 256,
  notesInFlight: 1_000,
  eventTtlMs: 3_600_000,
  secretHistoryMs: 2_000,
  tombstoneGraceMs: 150_000,
  maxReplicas: 10_000,
  maxPods: 60_000,
};

/** A growing delay: `firstMs` doubled per attempt, never over `mostMs`. */
export function backOff(attempt: number, firstMs: number, mostMs: number): number {
  return Math.min(firstMs * 2 ** Math.min(attempt, 30), mostMs);
}
