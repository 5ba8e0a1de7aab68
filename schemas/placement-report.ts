// The response to `why`: which nodes a pod fits on, and why it does not fit on the others. It is computed on request
// and not stored.

/** The scheduling result for one node, as computed by a host. */
export interface NodeVerdict {
  readonly name: string;
  readonly fits: boolean;
  /** Reasons in the wording of Kubernetes' scheduler; empty if the pod fits. */
  readonly reasons: readonly string[];
  /** For a feasible node: the sum of the weighted `scores`. */
  readonly score?: number;
  readonly scores?: Readonly<Record<string, number>>;
  /** The node's response to the last reservation request. */
  readonly answered?: readonly string[];
  /** For an infeasible node: whether removing other pods would help. */
  readonly couldMakeRoom?: boolean;
  /** Lower-priority pods, as `namespace/name`, whose preemption would make room. */
  readonly victims?: readonly string[];
}

/** A summary of the scheduling decision at the time of binding. A report has it as `decided`. */
export interface SchedulingDecision {
  readonly at: string;
  /** The number of nodes, and of feasible nodes. */
  readonly nodes: number;
  readonly fit: number;
  /** Scores of the best nodes. */
  readonly scores: Readonly<Record<string, number>>;
  /** Why the other nodes were filtered out. */
  readonly refused?: string;
}

export interface PlacementReport {
  readonly apiVersion: 'troupe.dev/v1';
  readonly kind: 'PlacementReport';
  readonly metadata: { readonly name: string; readonly namespace: string; readonly uid: string };
  readonly phase: string;
  /** The state of its actor: `placing`, `unschedulable`, `bound`… */
  readonly state: string;
  readonly nodeName?: string;
  readonly nominatedNodeName?: string;
  /** A one-sentence summary of the current state. */
  readonly message: string;
  readonly decided?: SchedulingDecision;
  readonly nodes: readonly NodeVerdict[];
}
