// Computes the node affinity of a provisioned PersistentVolume. Pure.

import type { Provisioned } from '../../../schemas/protocols/volume.ts';
import type { VolumeSpec } from '../../../schemas/volume/persistent-volume.ts';
import { isService } from '../makers.ts';

const HOSTNAME = 'kubernetes.io/hostname';

export type Labels = Readonly<Record<string, string>>;

/** `labels` are the provisioner's labels, if it is a node. Returns undefined when all nodes can access the volume. */
export function reachOf(
  { isOnNode, topology = [] }: Provisioned,
  maker: string,
  labels: Labels = {},
): VolumeSpec['nodeAffinity'] {
  if (!isOnNode && topology.length === 0) return undefined;
  const isLabelled = topology.some((place) => Object.keys(place).every((key) => place[key] === labels[key]));
  // A node that lacks the topology labels that its driver reports can be selected only by its hostname.
  const isAlone = isOnNode || !(isLabelled || isService(maker));
  const places = isAlone ? [{ [HOSTNAME]: labels[HOSTNAME] ?? maker }] : topology;
  const nodeSelectorTerms = places.map((place) => ({
    matchExpressions: Object.entries(place).map(([key, value]) => ({ key, operator: 'In', values: [value] })),
  }));
  return { required: { nodeSelectorTerms } };
}
