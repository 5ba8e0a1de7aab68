// The features of a NATS server, by version. Old servers ignore unknown options and new ones reject them, so an option
// is sent only if it is listed here.
import { TroupeError } from '../../schemas/errors.ts';

export interface Features {
  readonly version: string;
  /** Streams may be read from followers; part of the standard for KV buckets. */
  readonly directGet: boolean;
  /** Metadata and compression. */
  readonly metadata: boolean;
  /** `Nats-TTL`, once a stream allows it. */
  readonly ttl: boolean;
  /** Atomic batch publishing. */
  readonly atomicBatch: boolean;
  /** `sync_interval: always` can be configured. */
  readonly syncAlways: boolean;
  /** Routes have their own ping settings. */
  readonly routePings: boolean;
}

export const OLDEST_SERVER = '2.9.0';

/** The first version with each behaviour. features.spec.ts says where the server's source shows it. */
const SINCE = {
  metadata: '2.10.0',
  syncAlways: '2.10.0',
  /** Hosts subscribe with wildcards, which must reach a leaf node that may publish only one node's subjects. */
  leafNodes: '2.10.0',
  /** They exist from 2.10.0, but a NATS cluster at first refused them for a last-per-subject consumer. */
  severalFilters: '2.10.5',
  routePings: '2.10.10',
  /** A write that exceeds the account's quota is refused before it is stored. */
  earlyQuotaCheck: '2.10.11',
  /** Replicas of older versions can diverge. */
  safeReplicas: '2.11.0',
  ttl: '2.11.0',
  consumerPause: '2.11.0',
  atomicBatch: '2.12.0',
  /** The votes of empty Raft logs elect a leader only if every server votes for it. */
  emptyVotes: '2.12.0',
  consumerReset: '2.14.0',
  /** Older servers cannot read these snapshots of a stream. */
  snapshotsV2: '2.15.0',
  /** The first version that is known not to sync each message of an atomic batch or a purge. */
  sharedSyncs: '2.15.1',
} as const;

export type Feature = keyof typeof SINCE;

export function supports(version: string, feature: Feature): boolean {
  return compareVersions(version, SINCE[feature]) >= 0;
}

/** Throws SETUP for a server that is too old. */
export function featuresOf(version: string): Features {
  if (compareVersions(version, OLDEST_SERVER) < 0) {
    throw new TroupeError('SETUP', `nats-server ${version} is too old: ${OLDEST_SERVER} or later is needed`);
  }
  return {
    version,
    directGet: true,
    metadata: supports(version, 'metadata'),
    ttl: supports(version, 'ttl'),
    atomicBatch: supports(version, 'atomicBatch'),
    syncAlways: supports(version, 'syncAlways'),
    routePings: supports(version, 'routePings'),
  };
}

/** Negative if `a` is older than `b`. Ignores pre-release suffixes. */
export function compareVersions(a: string, b: string): number {
  const [left, right] = [a, b].map((text) => text.replace(/^v/, '').split('-')[0]!.split('.').map(Number));
  for (let index = 0; index < 3; index += 1) {
    const difference = (left![index] ?? 0) - (right![index] ?? 0);
    if (difference !== 0 && !Number.isNaN(difference)) return difference;
  }
  return 0;
}

/** Versions that are known to lose data, with the reason. */
export function versionWarnings(version: string, isClustered: boolean): string[] {
  const within = (low: string, high: string) =>
    compareVersions(version, low) >= 0 && compareVersions(version, high) <= 0;
  const warnings: string[] = [];
  if (within('2.10.20', '2.10.22')) {
    warnings.push(`nats-server ${version} can lose a stream when it is killed: use 2.10.23 or later.`);
  }
  if (isClustered && !supports(version, 'safeReplicas')) {
    warnings.push(`nats-server ${version} should not be clustered: replicas can diverge before 2.11.`);
  }
  return warnings;
}
