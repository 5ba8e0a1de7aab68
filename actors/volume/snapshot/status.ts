// Builds the Kubernetes status of a VolumeSnapshot from its actor's state. Pure.
import { formatBytes } from '../../../schemas/quantity.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { State } from '../../machines/index.ts';
import type { SnapshotContext } from './machine.ts';

export function snapshotStatus({ context }: State<SnapshotContext>): Record<string, unknown> {
  const { content, contentStatus = {}, pendingReason, pendingSince: time } = context;
  const { creationTime, restoreSize, readyToUse = false, error: contentError } = contentStatus;
  const error = pendingReason?.type === 'Warning' ? { message: pendingReason.message, time } : contentError;
  return {
    readyToUse,
    ...(content && { boundVolumeSnapshotContentName: content }),
    ...(creationTime !== undefined && { creationTime: timestamp(creationTime) }),
    ...(restoreSize !== undefined && { restoreSize: formatBytes(restoreSize) }),
    ...(error && { error }),
  };
}
