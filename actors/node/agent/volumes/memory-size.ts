// Sizes a memory-backed volume as Kubernetes does: the smallest of its size limit, the pod's memory limit and the
// node's memory. Pure.

import { containersOf } from '../../../../schemas/pod/containers.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Volume } from '../../../../schemas/pod/volume.ts';
import { bytesOf } from '../../../../schemas/quantity.ts';

export function memorySizeBytes(pod: Pod, { emptyDir }: Volume, nodeBytes: number): number {
  const sizeLimit = emptyDir?.sizeLimit === undefined ? 0 : bytesOf(emptyDir.sizeLimit);
  return Math.min(nodeBytes, podLimitBytes(pod), sizeLimit > 0 ? sizeLimit : Number.POSITIVE_INFINITY);
}

/** Unlimited if any container has no limit. */
function podLimitBytes(pod: Pod): number {
  const limits = containersOf(pod.spec).map(({ resources }) => resources?.limits?.memory);
  return limits.reduce(
    (sum, limit) => sum + (limit === undefined ? Number.POSITIVE_INFINITY : bytesOf(limit)),
    0,
  );
}
