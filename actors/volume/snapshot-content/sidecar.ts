// The protocol of the snapshotter sidecar, which writes a content's status and deletes its snapshot on request. Pure.
import type { SnapshotContent } from '../../../schemas/volume/snapshot-content.ts';
import { observedContentOf } from '../snapshot/object.ts';

const BEING_DELETED = 'snapshot.storage.kubernetes.io/volumesnapshot-being-deleted';

/** Converts the status that the sidecar wrote to the machine's context. */
export function reportedBySidecar(content: SnapshotContent) {
  const { snapshotHandle: handle } = content.status ?? {};
  const {
    readyToUse: isReady = false,
    creationTime: takenAt,
    restoreSize: sizeBytes,
    error,
  } = observedContentOf(content);
  return { driverStatus: handle === undefined ? undefined : { handle, isReady, takenAt, sizeBytes }, error };
}

/** Asks the sidecar to delete the snapshot and remove the content's finalizer. */
export function withDeletionRequest(content: SnapshotContent): SnapshotContent {
  const annotations = { ...content.metadata.annotations, [BEING_DELETED]: 'yes' };
  return { ...content, metadata: { ...content.metadata, annotations } };
}
