// The reply of the `failures` verb: one page of the failed actors of a kind, or of the dead letters.
import type { FailureCause } from '../schemas/custom/failures.ts';

export interface ObjectName {
  readonly namespace: string;
  readonly name: string;
}

export interface FailedWork {
  /** The kind that it is listed under, such as `orders.example.dev`. */
  readonly kind: string;
  readonly cause: string;
  /** RFC 3339. Absent for an actor that only waits for a replica. */
  readonly since?: string;
  /** The failed actor, or the receiver of the dead letter. A publication has none. */
  readonly actor?: ObjectName;
  readonly deadLetter?: ObjectName;
}

export interface FailureList {
  readonly apiVersion: 'troupe.dev/v1';
  readonly kind: 'FailureList';
  /** A page can be empty although more follow. The token does not expire, and any host accepts it. */
  readonly metadata: { readonly continue?: string };
  /** In the order of their keys. */
  readonly items: readonly FailedWork[];
  /** For each kind and cause among the items, the details of its latest failure. */
  readonly causes: readonly (FailureCause & Pick<FailedWork, 'kind' | 'since'>)[];
}
