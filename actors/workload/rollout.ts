// The `rollout-complete` fact of Deployments, DaemonSets and StatefulSets.

export interface RolloutContext {
  /** The generation of the spec that was last observed. */
  readonly generation: number;
  /** The last generation whose pods were all updated and available. */
  readonly completedGeneration?: number;
}

/** Announced once per generation, so a pod that restarts later does not count as a new rollout. */
export function rolloutComplete({ generation, completedGeneration }: RolloutContext) {
  if (generation === completedGeneration) return undefined;
  return { type: 'announce', params: { fact: 'rollout-complete', generation } } as const;
}
