// The limits of the node agent that specs and library users can override, with their units, defaults and reasons.

import type { StreamLimits } from '../../../messaging/stream/index.ts';

export interface AgentLimits {
  /** The heartbeat interval. */
  readonly heartbeatMs: number;
  /** Timeout of one request to an actor or the API. */
  readonly requestMs: number;
  /** Delay before the first retry of an unacknowledged message. It doubles with each retry. */
  readonly retryInitialMs: number;
  /** Maximum delay between retries. */
  readonly retryMaxMs: number;
  /** Delay before a starting pod is reported, so that a fast start needs only one report. */
  readonly coalesceMs: number;
  /**
   * Interval at which an unchanged pod is reported again, with 50% jitter. The reply shows whether the pod still
   * belongs on this node, since a stop request can be lost when its host fails.
   */
  readonly confirmMs: number;
  /**
   * After a disconnection or stall longer than this, the node may have been marked as lost, so it confirms all its pods
   * immediately. Well below the hosts' timeout.
   */
  readonly disconnectThresholdMs: number;
  /** Time that the agent allows after a reconnect to catch up with allocations made in the meantime. */
  readonly reconnectGraceMs: number;
  /** Number of removed pods whose fence is kept, so that a delayed request cannot restart one. */
  readonly tombstones: number;
  /** Bytes per read of a log. */
  readonly logChunkBytes: number;
  /**
   * Maximum open log streams. Further requests fail with TOO_MANY_REQUESTS. The default lets two collectors follow 110
   * pods of nine containers.
   */
  readonly logStreams: number;
  /** Maximum open exec, attach and port-forward streams. Beyond it, each pod can still have four of each kind. */
  readonly execStreams: number;
  readonly attachStreams: number;
  readonly portForwardStreams: number;
  /** Limits of each stream. */
  readonly stream: Partial<StreamLimits>;
  /** Interval for measuring the local storage of pods that have a storage limit. */
  readonly storageCheckMs: number;
  /** Interval for checking node pressure, like kubelet's eviction housekeeping. */
  readonly pressureCheckMs: number;
  /** Time before a pressure condition is cleared: kubelet's eviction-pressure-transition-period. */
  readonly pressureTransitionMs: number;
  /**
   * Maximum time that eviction waits for current disk usage, for an evicted pod's cleanup, or for space to be freed.
   */
  readonly evictionWaitMs: number;
  /** Window for measuring CPU usage when there is no earlier sample. */
  readonly usageWindowMs: number;
  /** How long a usage measurement is cached. */
  readonly usageCacheMs: number;
  /** Maximum age of an earlier sample that serves as the baseline for the next measurement. */
  readonly usageRecentMs: number;
  /** A log file is rotated above this size: kubelet's containerLogMaxSize. */
  readonly logFileBytes: number;
  /** Log files kept per run, including the current one: kubelet's containerLogMaxFiles. */
  readonly logFiles: number;
  /** Interval for checking whether logs need rotation. */
  readonly logCheckMs: number;
  /** How long the runtime may still flush buffered output to a rotated log file. */
  readonly logSettleMs: number;
  /** How long the logs of a deleted pod are kept. */
  readonly keptLogMs: number;
  /** The budget for the logs of deleted pods, in bytes and in pods. */
  readonly keptLogBytes: number;
  readonly keptLogPods: number;
  /** Interval for removing kept logs that have expired, or whose namespace was deleted unnoticed. */
  readonly keptLogCheckMs: number;
  /** First and maximum delay between checks of an unavailable runtime. */
  readonly runtimeRetryInitialMs: number;
  readonly runtimeRetryMaxMs: number;
  /** Interval for relisting the runtime's containers, in case an event was missed. */
  readonly relistMs: number;
  /** Maximum processes and threads per pod. If undefined, only the computer's limit applies. */
  readonly podProcesses: number | undefined;
  /** How long `ErrImagePull` or `RunContainerError` stays in the status before the back-off reason replaces it. */
  readonly errorDisplayMs: number;
  /** Interval for measuring volumes that have a size limit. Writes between checks are not blocked. */
  readonly volumeCheckMs: number;
  /** Time that one persistent volume operation may take before it is reported to users. */
  readonly volumeOperationMs: number;
  /** A storage operation that takes longer is reported as still in progress. */
  readonly storageReplyMs: number;
  /** Maximum concurrent storage operations. Further requests fail with TOO_MANY_REQUESTS. */
  readonly maxStorageOperations: number;
  /** Maximum concurrent image pulls. */
  readonly maxParallelPulls: number;
  /** Maximum queued image pulls. Further pulls fail and are retried with the usual back-off. */
  readonly maxQueuedPulls: number;
  /** Minimum interval between progress reports of a pull. */
  readonly pullProgressMs: number;
  /** Interval of image garbage collection. */
  readonly imageCollectionMs: number;
  /** Minimum age of an image before it can be removed, since a pod may be about to use it. */
  readonly imageAgeMs: number;
  /** Interval for relisting images when the agent has not pulled or removed any. */
  readonly imagesReportMs: number;
  /** Image changes within this time are reported together. */
  readonly imagesSettleMs: number;
  /** Interval for refetching a ConfigMap or Secret in use, with 50% jitter, since change notifications can be lost. */
  readonly resyncMs: number;
  /** After a reconnect, refetches are spread over this time so that nodes do not all send requests at once. */
  readonly reconnectSpreadMs: number;
  /** Node facts that arrive within this time cause a single update of the pod routes. */
  readonly routesDebounceMs: number;
  /** Service changes within this time are written to the packet filter together. */
  readonly rulesDebounceMs: number;
  /** Interval for checking whether another program has changed the Service rules in the packet filter. */
  readonly rulesCheckMs: number;
  /** Failed attempts to announce load balancer addresses before the node reports it and other nodes take over. */
  readonly addressAttempts: number;
  /**
   * Before a Service's pod is stopped, the maximum wait for all nodes to stop routing new connections to it. With 0, a
   * pod's NATS requests are not drained either.
   */
  readonly drainMs: number;
  /** The shorter wait for a node that did not reply last time. */
  readonly drainUnresponsiveMs: number;
  /** Delay before the drain request is resent to nodes that have not replied. */
  readonly drainRetryMs: number;
  /** Maximum pending drain requests for other nodes' pods. Further ones are handled when they are resent. */
  readonly maxPendingDrains: number;
  /** After the drain, the maximum wait for the pod to accept the connections already routed to it. */
  readonly acceptTimeoutMs: number;
  /** Service changes within this time are written to disk together. */
  readonly servicesSaveMs: number;
  /** Timeout of a request that is forwarded from a Service's NATS subject to a pod. */
  readonly subjectTimeoutMs: number;
  /** Maximum concurrent requests forwarded from NATS subjects to pods. */
  readonly maxSubjectRequests: number;
  /** Timeout of a postStart hook. Kubernetes has none. */
  readonly postStartSeconds: number;
}

export const AGENT_LIMITS: AgentLimits = {
  heartbeatMs: 1_000,
  requestMs: 5_000,
  retryInitialMs: 200,
  retryMaxMs: 10_000,
  coalesceMs: 100,
  confirmMs: 300_000,
  disconnectThresholdMs: 10_000,
  reconnectGraceMs: 2_000,
  tombstones: 10_000,
  logChunkBytes: 128 * 1024,
  logStreams: 2_048,
  execStreams: 64,
  attachStreams: 64,
  portForwardStreams: 512,
  stream: {},
  storageCheckMs: 10_000,
  pressureCheckMs: 10_000,
  pressureTransitionMs: 300_000,
  evictionWaitMs: 30_000,
  usageWindowMs: 1_000,
  usageCacheMs: 2_000,
  usageRecentMs: 60_000,
  logFileBytes: 10 * 1024 * 1024,
  logFiles: 5,
  logCheckMs: 10_000,
  logSettleMs: 200,
  keptLogMs: 86_400_000,
  keptLogBytes: 256 * 1024 * 1024,
  keptLogPods: 1_000,
  keptLogCheckMs: 300_000,
  runtimeRetryInitialMs: 100,
  runtimeRetryMaxMs: 5_000,
  relistMs: 60_000,
  podProcesses: undefined,
  errorDisplayMs: 1_000,
  volumeCheckMs: 10_000,
  volumeOperationMs: 30_000,
  storageReplyMs: 2_000,
  maxStorageOperations: 1_000,
  maxParallelPulls: 5,
  maxQueuedPulls: 1_000,
  pullProgressMs: 1_000,
  imageCollectionMs: 300_000,
  imageAgeMs: 120_000,
  imagesReportMs: 60_000,
  imagesSettleMs: 1_000,
  resyncMs: 30_000,
  reconnectSpreadMs: 2_000,
  routesDebounceMs: 100,
  rulesDebounceMs: 5,
  rulesCheckMs: 10_000,
  addressAttempts: 3,
  drainMs: 3_000,
  drainUnresponsiveMs: 500,
  drainRetryMs: 250,
  maxPendingDrains: 10_000,
  acceptTimeoutMs: 10_000,
  servicesSaveMs: 2_000,
  subjectTimeoutMs: 30_000,
  maxSubjectRequests: 256,
  postStartSeconds: 3_600,
};
