// The limits of a host that specs and embedders can override, with their unit, default and reason.
import { RUNTIME_LIMITS, type RuntimeLimits } from '../runtime/index.ts';

export interface KernelLimits extends RuntimeLimits {
  /** A host reserves this part of a client's timeout for delivering the response. Default: 500. */
  readonly replyMarginMs: number;
  /**
   * After waiting this long for the store, a host answers a read with `resourceVersion=0` from its own copy.
   * Default: 1,000.
   */
  readonly staleReadAfterMs: number;
  /** A read waits this long for a resource version that the store has not reached, as in Kubernetes. Default: 3,000. */
  readonly futureRevisionMs: number;
  /**
   * A host works on this many bytes of request bodies at once, and answers further requests with 429 to protect its
   * memory. Default: 64 MiB.
   */
  readonly requestBytes: number;
  /**
   * A host serves this many watches for limited NATS credentials, and as many of their other streams. One user gets
   * half of what is free, so that others still have room. Default: 4,096.
   */
  readonly streams: number;
  /**
   * A host collects usage from nodes for at most this long, so that it answers before a client retries. Default: 3,500.
   */
  readonly usageTimeoutMs: number;
  /** A host asks this many nodes for their usage at once. Default: 256. */
  readonly usageConcurrency: number;
  /** A host writes this many Events at once. It drops and counts further ones. Default: 1,000. */
  readonly maxEventWrites: number;
  /** A Kubernetes Event is kept for this long. Default: 3,600,000. */
  readonly eventTtlMs: number;
  /** The `replicas` of a workload and the `parallelism` of a Job cannot exceed this. Default: 10,000. */
  readonly maxReplicas: number;
  /**
   * The cluster accepts this many pods, including finished ones. Concurrent creations can overshoot it.
   * Default: 60,000.
   */
  readonly maxPods: number;
  /** The cluster keeps this many Succeeded and Failed pods, or all of them with 0. Default: 12,500. */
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

export type LimitOverrides = Partial<KernelLimits>;

/** Applies `overrides` to the default limits. */
export function resolveLimits(overrides: LimitOverrides = {}): KernelLimits {
  return { ...KERNEL_LIMITS, ...overrides };
}
