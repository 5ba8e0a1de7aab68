// 0.5.0 stores a failed machine without `failedMachine` and the `Stuck` condition, and does not wake it. Only a commit
// can add those, so these functions find the actors that the kernel must activate and store again. The first
// audit of the index adds their entries, without counting them as faults.

interface Failure {
  readonly machine?: { readonly status?: string };
  readonly failedMachine?: object;
  readonly quarantine?: object;
  readonly outgoing?: { readonly isDeleted?: true };
}

export function isUnlistedFailure({ actor }: { readonly actor: Failure }): boolean {
  return (
    actor.machine?.status === 'error' &&
    !actor.failedMachine &&
    !actor.quarantine &&
    !actor.outgoing?.isDeleted
  );
}

/** The same for the shape that a group of idle actors shares. */
export function isShapeOfUnlistedFailure(shape: {
  readonly root?: { readonly status?: string };
  readonly hasFailure?: boolean;
}): boolean {
  return shape.root?.status === 'error' && !shape.hasFailure;
}
