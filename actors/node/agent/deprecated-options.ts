// COMPAT(0.2.0): declares the former names of the agent's options, limits and driver methods.
import type { AnnouncedAddresses } from '../ports/announced-addresses.ts';
import type { PendingConnections } from '../ports/pending-connections.ts';
import type { PacketRules } from '../ports/proxy.ts';
import type { PodRoutes } from '../ports/routes.ts';
import type { AgentLimits } from './limits.ts';
import type { RecordEvent } from './scope.ts';

/** The current name of each renamed limit. */
export const RENAMED_LIMITS = {
  repeatFirstMs: 'retryInitialMs',
  repeatMostMs: 'retryMaxMs',
  awayMs: 'disconnectThresholdMs',
  backMs: 'reconnectGraceMs',
  storageLookMs: 'storageCheckMs',
  pressureLookMs: 'pressureCheckMs',
  logLookMs: 'logCheckMs',
  runtimeFirstMs: 'runtimeRetryInitialMs',
  runtimeMostMs: 'runtimeRetryMaxMs',
  noticeMs: 'errorDisplayMs',
  volumeLookMs: 'volumeCheckMs',
  volumeStepMs: 'volumeOperationMs',
  storageAnswerMs: 'storageReplyMs',
  storageOrders: 'maxStorageOperations',
  pullsAtOnce: 'maxParallelPulls',
  pullsWaiting: 'maxQueuedPulls',
  referenceMs: 'resyncMs',
  routesSoonMs: 'routesDebounceMs',
  packetsSoonMs: 'rulesDebounceMs',
  packetsLookMs: 'rulesCheckMs',
  drainSilentMs: 'drainUnresponsiveMs',
  drainAgainMs: 'drainRetryMs',
  drains: 'maxPendingDrains',
  takeMs: 'acceptTimeoutMs',
  servicesKeptMs: 'servicesSaveMs',
  subjectMs: 'subjectTimeoutMs',
  subjectRequests: 'maxSubjectRequests',
} as const satisfies Record<string, keyof AgentLimits>;

/** @deprecated Use the names in {@link RENAMED_LIMITS}. */
export type DeprecatedAgentLimits = { readonly [Name in keyof typeof RENAMED_LIMITS]?: number };

/** A driver whose `reconcile` method is named `keep`. */
export type WithKeep<Driver extends { reconcile: unknown }> = Omit<Driver, 'reconcile'> & {
  keep: Driver['reconcile'];
};

export interface DeprecatedAgentOptions {
  /** @deprecated Use `recordEvent`. */
  readonly note?: RecordEvent;
  /** @deprecated Use `podRoutes`. */
  readonly routes?: WithKeep<PodRoutes>;
  /** @deprecated Use `packetRules`. */
  readonly packets?: WithKeep<PacketRules>;
  /** @deprecated Use `announcedAddresses`. */
  readonly addressesHeld?: WithKeep<AnnouncedAddresses>;
  /** @deprecated Use `pendingConnections`. */
  readonly arrivals?: { areAwaited: PendingConnections['hasPending'] };
}
