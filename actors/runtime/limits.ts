// All limits of the kernel, with their unit, default and reason. Specs and embedders can override them.

import { type DeprecatedLimits, RENAMED_LIMITS, withCurrentNames } from '../resources/renamed.ts';

export interface KernelLimits {
  /** Number of shards. Stored when the cluster is created and never changed. */
  readonly shards: number;
  /** Interval between a host's heartbeats. */
  readonly heartbeatMs: number;
  /** Time without a heartbeat after which other hosts take over a host's shards. */
  readonly leaseMs: number;
  /** A host that misses its own heartbeats for this long stops its activations, well before others take over. */
  readonly selfFenceMs: number;
  /** Time allowed to finish in-flight work during a shard handover; the next owner retries the rest. */
  readonly releaseMs: number;
  /** Timeout of a request to another actor, including retries. */
  readonly requestTimeoutMs: number;
  /** The part of a client's timeout reserved for delivering the response. */
  readonly replyMarginMs: number;
  /** Timeout of one attempt; short, so that a moved shard is found quickly. */
  readonly attemptTimeoutMs: number;
  /** Compare-and-set attempts for one message before its sender gets a retryable error. */
  readonly commitAttempts: number;
  /** After waiting this long for the store, a read with `resourceVersion=0` is answered from the view. */
  readonly staleReadAfterMs: number;
  /** Changes kept in memory per kind, for watches that resume and for paged lists. */
  readonly watchBacklog: number;
  /** Bytes that those changes may hold, over all kinds. */
  readonly watchBacklogBytes: number;
  /** Bytes that the idle actors of one user's kind may take in a process. Above it, they stay only in the store. */
  readonly idleRecordBytes: number;
  /** How long a read waits for a resource version that the store has not reached, as in Kubernetes. */
  readonly futureRevisionMs: number;
  /** Bytes of request bodies that a host works on at once; further requests get 429. */
  readonly requestBytes: number;
  /** Watches of limited NATS credentials, and separately their other streams. One user gets half of what is free. */
  readonly streams: number;
  /** Overall timeout for collecting usage from nodes; shorter than a client's retry interval. */
  readonly usageTimeoutMs: number;
  /** Number of nodes queried concurrently. */
  readonly usageConcurrency: number;
  /** Maximum Event writes in flight; further Events are dropped and counted. */
  readonly maxEventWrites: number;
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
  /** Succeeded and Failed pods that the cluster keeps; 0 keeps all. */
  readonly terminatedPodThreshold: number;
}

export const KERNEL_LIMITS: KernelLimits = {
  shards: 64,
  heartbeatMs: 1_000,
  leaseMs: 5_000,
  selfFenceMs: 3_500,
  releaseMs: 2_000,
  requestTimeoutMs: 15_000,
  replyMarginMs: 500,
  attemptTimeoutMs: 5_000,
  commitAttempts: 5,
  staleReadAfterMs: 1_000,
  watchBacklog: 10_000,
  watchBacklogBytes: 64 * 1024 * 1024,
  idleRecordBytes: 16 * 1024 * 1024,
  futureRevisionMs: 3_000,
  requestBytes: 64 * 1024 * 1024,
  streams: 4_096,
  usageTimeoutMs: 3_500,
  usageConcurrency: 256,
  maxEventWrites: 1_000,
  eventTtlMs: 3_600_000,
  secretHistoryMs: 2_000,
  tombstoneGraceMs: 150_000,
  maxReplicas: 10_000,
  maxPods: 60_000,
  terminatedPodThreshold: 12_500,
};

export type LimitOverrides = Partial<KernelLimits> & DeprecatedLimits;

/** Applies `overrides` to the default limits. */
export function resolveLimits(overrides: LimitOverrides = {}): KernelLimits {
  return { ...KERNEL_LIMITS, ...withCurrentNames(overrides, RENAMED_LIMITS) };
}
