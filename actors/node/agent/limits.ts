// Every bound of a node's agent, in one place: name, unit, default and why. Specs and embedders may hand in others.

import type { StreamLimits } from '../../../messaging/stream/index.ts';

export interface AgentLimits {
  /** How often the node says that it lives. */
  readonly heartbeatMs: number;
  /** Bound on one request to an actor or the API. */
  readonly requestMs: number;
  /** What is told and not acknowledged is told again after so long, doubled each time… */
  readonly repeatFirstMs: number;
  /** …up to this. */
  readonly repeatMostMs: number;
  /** A pod that is still being set up is reported after so long, so that a quick start costs one report. */
  readonly coalesceMs: number;
  /**
   * A pod of which nothing is new is confirmed after so long, give or take a half: its answer tells whether the pod
   * still belongs here, since an order to stop may be lost with the host that gave it.
   */
  readonly confirmMs: number;
  /**
   * A node that was cut off, or stood still, for longer than this may have been taken for lost: all its pods are
   * confirmed at once. Well below the time after which hosts do so.
   */
  readonly awayMs: number;
  /** So long after a reconnection, what the cluster has given to whom meanwhile is known again. */
  readonly backMs: number;
  /** Pods gone whose fence is remembered, so that a late order does not bring one back. */
  readonly tombstones: number;
  /** Bytes of a log read at a time. */
  readonly logChunkBytes: number;
  /** Log streams open at a time; one more is refused with TOO_MANY_REQUESTS. */
  readonly logStreams: number;
  /** The same for commands run in containers, for attached readers, and for forwarded connections. */
  readonly execStreams: number;
  readonly attachStreams: number;
  readonly portForwardStreams: number;
  /** Bounds of each stream. */
  readonly stream: Partial<StreamLimits>;
  /** How often the local storage of pods that have a limit on it is measured. */
  readonly storageLookMs: number;
  /** How often it is looked at what is left of the machine: kubelet's housekeeping of evictions. */
  readonly pressureLookMs: number;
  /** A condition of pressure holds on for so long: kubelet's eviction-pressure-transition-period. */
  readonly pressureTransitionMs: number;
  /** The longest that eviction waits for current disk usage, for an evicted pod's cleanup, or for space to be freed. */
  readonly evictionWaitMs: number;
  /** Over how long processor time in use is measured, when nothing is known from before. */
  readonly usageWindowMs: number;
  /** What was measured is told again for so long. */
  readonly usageCacheMs: number;
  /** An earlier measurement of up to this age is where the next one begins. */
  readonly usageRecentMs: number;
  /** A log larger than this is put aside and a new one begun, as kubelet's containerLogMaxSize. */
  readonly logFileBytes: number;
  /** Files of one run's log that are kept, the one that is written to included: containerLogMaxFiles. */
  readonly logFiles: number;
  /** How often logs are looked at. */
  readonly logLookMs: number;
  /** How long a runtime may still write to a log put aside what it has read before. */
  readonly logSettleMs: number;
  /** Waits between looks at a runtime that does not answer. */
  readonly runtimeFirstMs: number;
  readonly runtimeMostMs: number;
  /** How often what the runtime has is compared with what the agent knows, although nothing was announced. */
  readonly relistMs: number;
  /** Processes and threads that one pod may have; undefined: as many as the machine. */
  readonly podProcesses: number | undefined;
  /** How long the state `ErrImagePull` or `RunContainerError` is shown before the back-off that it leads to. */
  readonly noticeMs: number;
  /** How often volumes with a limit are looked at: what a container writes in between is not stopped. */
  readonly volumeLookMs: number;
  /** How long one step with a persistent volume may take before users hear of it. */
  readonly volumeStepMs: number;
  /** What is asked of the machine's storage and takes longer is answered as under way. */
  readonly storageAnswerMs: number;
  /** Such orders at a time; one more is refused with TOO_MANY_REQUESTS. */
  readonly storageOrders: number;
  /** Pulls of images under way at a time… */
  readonly pullsAtOnce: number;
  /** …and pulls that wait for one of them to end; one more fails, and is tried again like any that failed. */
  readonly pullsWaiting: number;
  /** How often the progress of a pull is told. */
  readonly pullProgressMs: number;
  /** How often unused images are looked for. */
  readonly imageCollectionMs: number;
  /** An image that has been here for less is never removed, since what wants it may be about to come. */
  readonly imageAgeMs: number;
  /** How often it is looked which images there are, although this agent has pulled and removed none. */
  readonly imagesReportMs: number;
  /** Images that come within so long are told together. */
  readonly imagesSettleMs: number;
  /** A ConfigMap or Secret in use is asked for again after so long, give or take a half: news of it may be lost. */
  readonly referenceMs: number;
  /** After a reconnection the same happens within so long, spread so that nodes do not ask all at once. */
  readonly reconnectSpreadMs: number;
  /** Facts of nodes heard within so long are looked at together, for the routes to their pods. */
  readonly routesSoonMs: number;
  /** What changes of Services within so long is written to the packet filter together. */
  readonly packetsSoonMs: number;
  /** How often it is looked whether somebody else has changed the rules for packets of Services. */
  readonly packetsLookMs: number;
  /** A node that failed so often to answer for addresses of load balancers says so, and others do. */
  readonly addressAttempts: number;
  /** Before a pod of a Service is told to end, it is waited so long for all nodes to lead nothing new to it… */
  readonly drainMs: number;
  /** …but only so long for one that was silent last time… */
  readonly drainSilentMs: number;
  /** …and those that have not answered are asked again after this. */
  readonly drainAgainMs: number;
  /** Pods of other nodes that are waited with at a time; one more is answered when it is asked for again. */
  readonly drains: number;
  /** After that it is waited so long for the pod to take the connections that were led to it. */
  readonly takeMs: number;
  /** What changes of Services within so long is written to the disk together. */
  readonly servicesKeptMs: number;
  /** Bound on a request to a pod by the subject of its Service. */
  readonly subjectMs: number;
  /** Such requests at once. */
  readonly subjectRequests: number;
  /** Bound on a hook after the start of a container; Kubernetes has none. */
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
