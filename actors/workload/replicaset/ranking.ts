// Ranks a ReplicaSet's pods for scale-down, as Kubernetes does: the least valuable pods are deleted first. Pure.

/** Summary of a pod that a ReplicaSet owns or could adopt. */
export interface ReplicaPodSummary {
  readonly name: string;
  readonly uid: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly node: string | undefined;
  readonly phase: string;
  readonly isReady: boolean;
  /** Epoch milliseconds, or 0 if unknown. */
  readonly readySince: number;
  readonly createdAt: number;
  readonly restarts: number;
  /** The annotation `controller.kubernetes.io/pod-deletion-cost`. */
  readonly cost: number;
  /** Terminating or finished. */
  readonly isInactive: boolean;
  /** Being deleted, and not finished yet. */
  readonly isTerminating: boolean;
  /** The pod failed without being deleted. */
  readonly hasFailed?: boolean;
}

const PHASES: readonly string[] = ['Pending', 'Unknown', 'Running'];

/**
 * Sorts pods in deletion order. `related` also includes the pods of the Deployment's other ReplicaSets. `isAvailable`
 * means ready for `minReadySeconds`. Kubernetes does not rank by it, but its Deployments, like Troupe's, assume that
 * unavailable pods are deleted first.
 */
export function sortForDeletion(
  pods: readonly ReplicaPodSummary[],
  related = pods,
  isAvailable = ({ isReady }: ReplicaPodSummary) => isReady,
): ReplicaPodSummary[] {
  const onNode = new Map<string, number>();
  for (const { node } of related) if (node !== undefined) onNode.set(node, (onNode.get(node) ?? 0) + 1);
  const colocated = ({ node = '' }: ReplicaPodSummary) => onNode.get(node) ?? 0;
  const keys = new Map(pods.map((pod) => [pod, sortKeys(pod, isAvailable(pod), colocated(pod))]));
  return [...pods].sort((left, right) => {
    const [a, b] = [keys.get(left)!, keys.get(right)!];
    const at = a.findIndex((key, index) => key !== b[index]);
    return at < 0 ? (left.uid < right.uid ? -1 : 1) : a[at]! - b[at]!;
  });
}

/** Returns the sort keys. The pod with the lower value at the first difference is deleted first. */
function sortKeys(pod: ReplicaPodSummary, isAvailable: boolean, colocated: number): number[] {
  return [
    // First unassigned pods, then pending, unready and unavailable ones.
    pod.node === undefined ? 0 : 1,
    PHASES.indexOf(pod.phase),
    pod.isReady ? 1 : 0,
    isAvailable ? 1 : 0,
    pod.cost,
    // Then pods with more related pods on their node, ready for a shorter time, restarted more often, or newer.
    -colocated,
    pod.isReady ? -pod.readySince : 0,
    -pod.restarts,
    -pod.createdAt,
  ];
}
