// Finalizers that protect a claim while a pod uses it, a volume while it is bound, and snapshot objects while the
// snapshot exists in the storage backend. Pure.

import { withDeletionTimestamp } from '../../schemas/deletion.ts';
import type { KubeObject } from '../../schemas/object.ts';

export const CLAIM_PROTECTION = 'kubernetes.io/pvc-protection';
export const VOLUME_PROTECTION = 'kubernetes.io/pv-protection';
const SNAPSHOT = 'snapshot.storage.kubernetes.io';
export const SNAPSHOT_PROTECTION = `${SNAPSHOT}/volumesnapshot-bound-protection`;
export const CONTENT_PROTECTION = `${SNAPSHOT}/volumesnapshotcontent-bound-protection`;

/** Adds the finalizer, unless the object is already terminating. */
export function withProtection<T extends KubeObject>(finalizer: string, object: T): T {
  const { finalizers = [], deletionTimestamp } = object.metadata;
  if (finalizers.includes(finalizer) || deletionTimestamp !== undefined) return object;
  return { ...object, metadata: { ...object.metadata, finalizers: [...finalizers, finalizer] } };
}

export function isProtectedBy(finalizer: string, { metadata }: KubeObject): boolean {
  return metadata.finalizers?.includes(finalizer) === true;
}

/** Removes the finalizer and marks the object for immediate deletion. */
export function releaseProtection<T extends KubeObject>(finalizer: string, object: T, nowMs: number): T {
  const finalizers = (object.metadata.finalizers ?? []).filter((one) => one !== finalizer);
  return withDeletionTimestamp({ ...object, metadata: { ...object.metadata, finalizers } }, 0, nowMs);
}

export function isBeingDeleted({ metadata }: KubeObject): boolean {
  return metadata.deletionTimestamp !== undefined;
}
