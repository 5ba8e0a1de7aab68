// All limits of the node agent, with their units, defaults and reasons. Specs and library users can override them.

import type { StreamLimits } from '../../../messaging/stream/index.ts';

export interface AgentLimits {
  /** The heartbeat interval. */
  readonly heartbeatMs: number;
  /** Timeout of one request to an actor or the API. */
  readonly requestMs: number;
  /** Delay before the first retry of an unacknowledged message. It doubles with each retry. */
  readonly repeatFirstMs: number;
  /** Maximum delay between retries. */
  readonly repeatMostMs: number;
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
  readonly awayMs: number;
  /** Time that the agent allows after a reconnect to catch up with allocations made in the meantime. */
  readonly backMs: number;
  /** Number of removed pods whose fence is kept, so that a delayed request cannot restart one. */
  readonly tombstones: number;
  /** Bytes per read of a log. */
  readonly logChunkBytes: number;
  /** Maximum open log streams. Further requests fail with TOO_MANY_REQUESTS. */
  readonly logStreams: number;
  /** Maximum open exec, attach and port-forward streams. */
  readonly execStreams: number;
  readonly attachStreams: number;
  readonly portForwardStreams: number;
  /** Limits of each stream. */
  readonly stream: Partial<StreamLimits>;
  /** Interval for measuring the local storage of pods that have a storage limit. */
  readonly storageLookMs: number;
  /** Interval for checking node pressure, like kubelet's eviction housekeeping. */
  readonly pressureLookMs: number;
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
  readonly logLookMs: number;
  /** How long the runtime may still flush buffered output to a rotated log file. */
  readonly logSettleMs: number;
  /** First and maximum delay between checks of an unavailable runtime. */
  readonly runtimeFirstMs: number;
  readonly runtimeMostMs: number;
  /** Interval for relisting the runtime's containers, in case an event was missed. */
  readonly relistMs: number;
  /** Maximum processes and threads per pod. If undefined, only the machine's limit applies. */
  readonly podProcesses: number | undefined;
  /** How long `ErrImagePull` or `RunContainerError` stays in the status before the back-off reason replaces it. */
  readonly noticeMs: number;
  /** Interval for measuring volumes that have a size limit. Writes between checks are not blocked. */
  readonly volumeLookMs: number;
  /** Time that one persistent volume operation may take before it is reported to users. */
  readonly volumeStepMs: number;
  /** A storage operation that takes longer is reported as still in progress. */
  readonly storageAnswerMs: number;
  /** Maximum concurrent storage operations. Further requests fail with TOO_MANY_REQUESTS. */
  readonly storageOrders: number;
  /** Maximum concurrent image pulls. */
  readonly pullsAtOnce: number;
  /** Maximum queued image pulls. Further pulls fail and are retried with the usual back-off. */
  readonly pullsWaiting: number;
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
  readonly referenceMs: number;
  /** After a reconnect, refetches are spread over this time so that nodes do not all send requests at once. */
  readonly reconnectSpreadMs: number;
  /** Node facts that arrive within this time cause a single update of the pod routes. */
  readonly routesSoonMs: number;
  /** Service changes within this time are written to the packet filter together. */
  readonly packetsSoonMs: number;
  /** Interval for checking whether another program has changed the Service rules in the packet filter. */
  readonly packetsLookMs: number;
  /** Failed attempts to announce load balancer addresses before the node reports it and other nodes take over. */
  readonly addressAttempts: number;
  /** Before a Service's pod is stopped, the maximum wait for all nodes to stop routing new connections to it. */
  readonly drainMs: number;
  /** The shorter wait for a node that did not reply last time. */
  readonly drainSilentMs: number;
  /** Delay before the drain request is resent to nodes that have not replied. */
  readonly drainAgainMs: number;
  /** Maximum pending drain requests for other nodes' pods. Further ones are handled when they are resent. */
  readonly drains: number;
  /** After the drain, the maximum wait for the pod to accept the connections already routed to it. */
  readonly takeMs: number;
  /** Service changes within this time are written to disk together. */
  readonly servicesKeptMs: number;
  /** Timeout of a request that is forwarded from a Service's NATS subject to a pod. */
  readonly subjectMs: number;
  /** Maximum concurrent requests forwarded from NATS subjects to pods. */
  readonly subjectRequests: number;
  /** Timeout of a postStart hook. Kubernetes has none. */
  readonly postStartSeconds: number;
}

export const AGENT_LIMITS: AgentLimits = {
  heartbeatMs: 1_000,
  requestMs: 5_000,
  repeatFirstMs: 200,
  repeatMostMs: 10_000,
  coalesceMs: 100,
  confirmMs: 300_000,
  awayMs: 10_000,
  backMs: 2_000,
  tombstones: 10_000,
  logChunkBytes: 128 * 1024,
  logStreams: 64,
  execStreams: 64,
  attachStreams: 64,
  portForwardStreams: 512,
  stream: {},
  storageLookMs: 10_000,
  pressureLookMs: 10_000,
  pressureTransitionMs: 300_000,
  evictionWaitMs: 30_000,
  usageWindowMs: 1_000,
  usageCacheMs: 2_000,
  usageRecentMs: 60_000,
  logFileBytes: 10 * 1024 * 1024,
  logFiles: 5,
  logLookMs: 10_000,
  logSettleMs: 200,
  runtimeFirstMs: 100,
  runtimeMostMs: 5_000,
  relistMs: 60_000,
  podProcesses: undefined,
  noticeMs: 1_000,
  volumeLookMs: 10_000,
  volumeStepMs: 30_000,
  storageAnswerMs: 2_000,
  storageOrders: 1_000,
  pullsAtOnce: 5,
  pullsWaiting: 1_000,
  pullProgressMs: 1_000,
  imageCollectionMs: 300_000,
  imageAgeMs: 120_000,
  imagesReportMs: 60_000,
  imagesSettleMs: 1_000,
  referenceMs: 30_000,
  reconnectSpreadMs: 2_000,
  routesSoonMs: 100,
  packetsSoonMs: 5,
  packetsLookMs: 10_000,
  addressAttempts: 3,
  drainMs: 3_000,
  drainSilentMs: 500,
  drainAgainMs: 250,
  drains: 10_000,
  takeMs: 10_000,
  servicesKeptMs: 2_000,
  subjectMs: 30_000,
  subjectRequests: 256,
  postStartSeconds: 3_600,
};
