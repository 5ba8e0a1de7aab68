// Computes the node affinity of a provisioned PersistentVolume. Pure.

import type { Provisioned } from '../../../schemas/protocols/volume.ts';
import type { VolumeSpec } from '../../../schemas/volume/persistent-volume.ts';
import { isServiceProvisioner } from '../provisioners.ts';

const HOSTNAME = 'kubernetes.io/hostname';

export type Labels = Readonly<Record<string, string>>;

/** `labels` are the provisioner's labels, if it is a node. Returns undefined when all nodes can access the volume. */
export function volumeNodeAffinity(
  { isOnNode, topology = [] }: Provisioned,
  provisioner: string,
  labels: Labels = {},
): VolumeSpec['nodeAffinity'] {
  if (!isOnNode && topology.length === 0) return undefined;
  const isLabelled = topology.some((segment) =>
    Object.keys(segment).every((key) => segment[key] === labels[key]),
  );
  // A node that lacks the topology labels that its driver reports can be selected only by its hostname.
  const isSingleNode = isOnNode || !(isLabelled || isServiceProvisioner(provisioner));
  const segments = isSingleNode ? [{ [HOSTNAME]: labels[HOSTNAME] ?? provisioner }] : topology;
  const nodeSelectorTerms = segments.map((segment) => ({
    matchExpressions: Object.entries(segment).map(([key, value]) => ({
      key,
      operator: 'In',
      values: [value],
    })),
  }));
  return { required: { nodeSelectorTerms } };
}
