// How much a volume in memory may hold: the least of what it asks for, what the pod may use, and what the node has; as
// Kubernetes sizes them. Pure.

import { containersOf } from '../../../../schemas/pod/containers.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Volume } from '../../../../schemas/pod/volume.ts';
import { bytesOf } from '../../../../schemas/quantity.ts';

export function memorySizeBytes(pod: Pod, { emptyDir }: Volume, nodeBytes: number): number {
  const asked = emptyDir?.sizeLimit === undefined ? 0 : bytesOf(emptyDir.sizeLimit);
  return Math.min(nodeBytes, podLimitBytes(pod), asked > 0 ? asked : Number.POSITIVE_INFINITY);
}

/** No bound when one of its containers has none. */
function podLimitBytes(pod: Pod): number {
  const limits = containersOf(pod.spec).map(({ resources }) => resources?.limits?.memory);
  return limits.reduce(
    (sum, limit) => sum + (limit === undefined ? Number.POSITIVE_INFINITY : bytesOf(limit)),
    0,
  );
}
