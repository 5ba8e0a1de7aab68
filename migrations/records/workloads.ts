// What earlier releases have left out of the records of pods and workloads. A controller asks for these, because a
// converted record would show users a change that no commit has made.

/** The phase by which a Job counts a pod. 0.4.0 gives a force-deleted pod no final phase. */
export function finalPhaseOf(
  phase: string | undefined,
  actor: { readonly value: unknown },
): string | undefined {
  return actor.value === 'gone' && phase !== 'Succeeded' ? 'Failed' : phase;
}

/**
 * The `managedBy` that counts. 0.3.0 ignored the field. A Job that it has started keeps the built-in controller, which
 * must release the pods.
 */
export function managerOf(managedBy: string | undefined, startedAt: unknown): string | undefined {
  return startedAt === undefined ? managedBy : undefined;
}

/** 0.10.0 stored no template with a completed rollout, so the next one cannot be compared with it. */
export function lacksCompletedTemplate(context: {
  readonly completedGeneration?: number;
  readonly completedTemplate?: number;
}): boolean {
  return context.completedGeneration !== undefined && context.completedTemplate === undefined;
}
