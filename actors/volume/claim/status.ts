// Builds the Kubernetes status of a PersistentVolumeClaim from its actor's state. Pure.
import { timestamp } from '../../../schemas/time.ts';
import type { State } from '../../machines/index.ts';
import type { ClaimContext } from './machine.ts';

export function claimStatus({ value, context }: State<ClaimContext>): Record<string, unknown> {
  const { boundVolume, isLost, resizePendingSince: since, resizer, attributesClass } = context;
  if (!boundVolume) return { phase: 'Pending' };
  const conditions = [
    since === undefined ? { type: 'Resizing', status: 'True' } : resizePendingCondition(since),
  ];
  return {
    phase: isLost ? 'Lost' : 'Bound',
    ...boundVolume,
    ...(attributesClass && { currentVolumeAttributesClassName: attributesClass }),
    ...(value === 'expanding' && (resizer ?? { conditions })),
  };
}

const resizePendingCondition = (since: number) => ({
  type: 'FileSystemResizePending',
  status: 'True',
  lastTransitionTime: timestamp(since),
  message: 'Waiting for user to (re-)start a pod to finish file system resize of volume on node.',
});
