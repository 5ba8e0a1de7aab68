// Interprets what a Raft leader reports about its followers.
import type { ClusterInfo, Follower } from './stream-api.ts';

/** Above the interval of Raft's heartbeats. */
const RESPONSE_NANOS = 1_500_000_000;
const MAX_ENTRIES_IN_FLIGHT = 256;

/**
 * Whether a follower responds and lacks few entries. NATS reports it as `current` only if it has the newest commit.
 * A commit needs only a quorum, so under steady writes the slower follower is rarely current.
 *
 * This does not prove a copy: one entry can be the snapshot of a whole stream.
 */
export function keepsUp({ current, offline, lag = 0, active = 0 }: Follower): boolean {
  // `active` is 0 for a follower that has never responded.
  const responds = active > 0 && active <= RESPONSE_NANOS;
  return !offline && (current === true || (responds && lag > 0 && lag <= MAX_ENTRIES_IN_FLIGHT));
}

/** The number of replicas that have the newest commit, including the leader. */
export function completeReplicas({ leader, replicas = [] }: ClusterInfo = {}): number {
  return leader ? 1 + replicas.filter(({ current, offline }) => current && !offline).length : 0;
}

/** False on a standalone server, which reports no cluster name. */
export function isLeaderless(cluster: ClusterInfo | undefined): boolean {
  return Boolean(cluster?.name) && !cluster?.leader;
}
