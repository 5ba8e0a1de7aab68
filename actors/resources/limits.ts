// The limits of a host that specs and embedders can override, with their unit, default and reason.
import { RUNTIME_LIMITS, type RuntimeLimits } from '../runtime/index.ts';
import { type DeprecatedLimits, RENAMED_LIMITS, withCurrentNames } from './renamed.ts';

export interface KernelLimits extends RuntimeLimits {
  /** The part of a client's timeout reserved for delivering the response. */
  readonly replyMarginMs: number;
  /** After waiting this long for the store, a read with `resourceVersion=0` is answered from the view. */
  readonly staleReadAfterMs: number;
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
  /** Largest `replicas` of a workload, and largest `parallelism` of a Job. */
  readonly maxReplicas: number;
  /** Pods in the cluster, finished ones included. Creations that are in flight together can overshoot it. */
  readonly maxPods: number;
  /** Succeeded and Failed pods that the cluster keeps; 0 keeps all. */
  readonly terminatedPodThreshold: number;
}

export const KERNEL_LIMITS: KernelLimits = {
  ...RUNTIME_LIMITS,
  replyMarginMs: 500,
  staleReadAfterMs: 1_000,
  futureRevisionMs: 3_000,
  requestBytes: 64 * 1024 * 1024,
  streams: 4_096,
  usageTimeoutMs: 3_500,
  usageConcurrency: 256,
  maxEventWrites: 1_000,
  eventTtlMs: 3_600_000,
  maxReplicas: 10_000,
  maxPods: 60_000,
  terminatedPodThreshold: 12_500,
};

export type LimitOverrides = Partial<KernelLimits> & DeprecatedLimits;

/** Applies `overrides` to the default limits. */
export function resolveLimits(overrides: LimitOverrides = {}): KernelLimits {
  return { ...KERNEL_LIMITS, ...withCurrentNames(overrides, RENAMED_LIMITS) };
}
