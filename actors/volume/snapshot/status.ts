// Builds the Kubernetes status of a VolumeSnapshot from its actor's state. Pure.
//
// Stored names: `seen` is the content's last observed status, and `waits` is the reason why the snapshot is pending.
import { formatBytes } from '../../../schemas/quantity.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { State } from '../../machines/index.ts';
import type { SnapshotContext } from './machine.ts';

export function snapshotStatus({ context }: State<SnapshotContext>): Record<string, unknown> {
  const { content, seen = {}, waits, since: time } = context;
  const { creationTime, restoreSize, readyToUse = false, error: contentError } = seen;
  const error = waits?.type === 'Warning' ? { message: waits.message, time } : contentError;
  return {
    readyToUse,
    ...(content && { boundVolumeSnapshotContentName: content }),
    ...(creationTime !== undefined && { creationTime: timestamp(creationTime) }),
    ...(restoreSize !== undefined && { restoreSize: formatBytes(restoreSize) }),
    ...(error && { error }),
  };
}
