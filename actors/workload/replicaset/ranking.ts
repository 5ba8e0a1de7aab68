// Which pods of a set end first when there are too many: those that are missed least, as Kubernetes ranks them. Pure.

/** What is known of a pod of a set, or of one that could be. */
export interface KnownPod {
  readonly name: string;
  readonly uid: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly node: string | undefined;
  readonly phase: string;
  readonly isReady: boolean;
  /** Epoch milliseconds; 0: nobody has said. */
  readonly readySince: number;
  readonly createdAt: number;
  readonly restarts: number;
  /** The annotation `controller.kubernetes.io/pod-deletion-cost`. */
  readonly cost: number;
  /** On its way out, or ended. */
  readonly isLeaving: boolean;
  /** On its way out, and not ended yet. */
  readonly isTerminating: boolean;
  /** Without being told to end. */
  readonly hasFailed?: boolean;
}

const PHASES: readonly string[] = ['Pending', 'Unknown', 'Running'];

/**
 * Who is to end first stands first. `family`: also the pods of other sets of the same Deployment. `isAvailable`: ready
 * for long enough. Kubernetes does not ask for that, but its Deployments, and ours, reckon that those others go first.
 */
export function ranked(
  pods: readonly KnownPod[],
  family = pods,
  isAvailable = ({ isReady }: KnownPod) => isReady,
): KnownPod[] {
  const onNode = new Map<string, number>();
  for (const { node } of family) if (node !== undefined) onNode.set(node, (onNode.get(node) ?? 0) + 1);
  const mates = ({ node = '' }: KnownPod) => onNode.get(node) ?? 0;
  const keys = new Map(pods.map((pod) => [pod, keysOf(pod, isAvailable(pod), mates(pod))]));
  return [...pods].sort((left, right) => {
    const [a, b] = [keys.get(left)!, keys.get(right)!];
    const at = a.findIndex((key, index) => key !== b[index]);
    return at < 0 ? (left.uid < right.uid ? -1 : 1) : a[at]! - b[at]!;
  });
}

/** The lower at the first difference, the sooner it ends. */
function keysOf(pod: KnownPod, isAvailable: boolean, mates: number): number[] {
  return [
    // Without a node, waiting, not ready, not for long enough.
    pod.node === undefined ? 0 : 1,
    PHASES.indexOf(pod.phase),
    pod.isReady ? 1 : 0,
    isAvailable ? 1 : 0,
    pod.cost,
    // With others on its node, ready for less long, restarted more often, newer.
    -mates,
    pod.isReady ? -pod.readySince : 0,
    -pod.restarts,
    -pod.createdAt,
  ];
}
