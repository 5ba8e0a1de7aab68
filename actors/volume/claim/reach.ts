// Which nodes can use a volume that was made, in the words of its PersistentVolume. Pure.

import type { Provisioned } from '../../../schemas/protocols/volume.ts';
import type { VolumeSpec } from '../../../schemas/volume/persistent-volume.ts';
import { isService } from '../makers.ts';

const HOSTNAME = 'kubernetes.io/hostname';

export type Labels = Readonly<Record<string, string>>;

/** `labels`: those of its maker, if that is a node. Undefined: all can. */
export function reachOf(
  { isOnNode, topology = [] }: Provisioned,
  maker: string,
  labels: Labels = {},
): VolumeSpec['nodeAffinity'] {
  if (!isOnNode && topology.length === 0) return undefined;
  const isLabelled = topology.some((place) => Object.keys(place).every((key) => place[key] === labels[key]));
  // A node that is not labelled as its driver says can be found by its name alone.
  const isAlone = isOnNode || !(isLabelled || isService(maker));
  const places = isAlone ? [{ [HOSTNAME]: labels[HOSTNAME] ?? maker }] : topology;
  const nodeSelectorTerms = places.map((place) => ({
    matchExpressions: Object.entries(place).map(([key, value]) => ({ key, operator: 'In', values: [value] })),
  }));
  return { required: { nodeSelectorTerms } };
}
