// The files that a node's agent has saved. Pure: the agent applies these where it reads the file.

/** The policies that 0.4.0 has saved lack `localPeers`. A node enforces them until a host answers. */
export function withLocalPeers(policies: unknown): unknown {
  const lacksThem = typeof policies === 'object' && policies !== null && !('localPeers' in policies);
  return lacksThem ? { ...policies, localPeers: [] } : policies;
}

interface PodCheckpoint {
  readonly ended?: { readonly failure?: unknown };
  readonly started?: unknown;
  readonly exits?: unknown;
  readonly removedRuns?: unknown;
}

/** The stop of 0.10.0 leaves nothing to report of a pod that has ended. */
export function hasUnknownEnd({ ended, started, exits, removedRuns }: PodCheckpoint): boolean {
  return ended !== undefined && !(ended.failure || started || exits || removedRuns);
}
