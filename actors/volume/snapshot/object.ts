// Builds the VolumeSnapshotContent for a snapshot, with Kubernetes' names, labels and annotations, and reads a
// content's status. Pure.

import type { KubeObject } from '../../../schemas/object.ts';
import { timestamp } from '../../../schemas/time.ts';
import { LOCAL_PATH } from '../../../schemas/volume/local-path.ts';
import { resticParameters } from '../../../schemas/volume/restic.ts';
import { SNAPSHOT_API } from '../../../schemas/volume/snapshot.ts';
import type { SnapshotContent } from '../../../schemas/volume/snapshot-content.ts';
import { LISTING } from '../../../schemas/volume/snapshot-tags.ts';
import { snapshotSecretAnnotations, snapshotterSecret } from '../driver-secrets.ts';
import type { ObservedContent, SnapshotPlan } from './events.ts';

const PREFIX = 'snapcontent-';
/** The content label that names the only node with access to the snapshot. */
const MANAGED_BY = 'snapshot.storage.kubernetes.io/managed-by';
/** The content annotation that holds the class's parameters as JSON, since the class may be deleted later. */
const PARAMETERS = 'troupe.dev/snapshot-parameters';
/** The content annotation that says how long the volume's pods were paused. */
const PAUSED_MS = 'troupe.dev/paused-ms';
/** The content annotation that says when the snapshot was read back. */
export const VERIFIED_AT = 'troupe.dev/verified-at';
/** The content annotation that says how much of the room for it the temporary copy took. */
export const COPY_PERCENT = 'troupe.dev/copy-percent';

/** The name is deterministic, so a snapshot is taken only once. */
export function contentNameFor({ metadata }: KubeObject): string {
  return `${PREFIX}${metadata.uid}`;
}

/** Returns the snapshot name to pass to the driver. */
export function driverNameFor({ metadata }: KubeObject): string {
  const { name, uid } = metadata;
  return `snapshot-${name.startsWith(PREFIX) ? name.slice(PREFIX.length) : uid}`;
}

/** Errors: INVALID if the class has invalid parameters. */
export function buildSnapshotContent(snapshot: KubeObject, plan: SnapshotPlan): SnapshotContent {
  const { name, namespace, uid } = snapshot.metadata;
  const { driver, className, deletionPolicy, volumeHandle, volumeMode, parameters, node } = plan;
  const contentName = contentNameFor(snapshot);
  const secret =
    driver === LOCAL_PATH
      ? resticParameters(parameters).secret
      : snapshotterSecret(parameters, snapshot, contentName);
  const annotations = { [PARAMETERS]: JSON.stringify(parameters), ...snapshotSecretAnnotations(secret) };
  return {
    apiVersion: SNAPSHOT_API,
    kind: 'VolumeSnapshotContent',
    metadata: { name: contentName, annotations, ...(node && { labels: { [MANAGED_BY]: node } }) },
    spec: {
      deletionPolicy: deletionPolicy as 'Delete',
      driver,
      source: { volumeHandle },
      sourceVolumeMode: volumeMode as 'Filesystem',
      volumeSnapshotClassName: className,
      volumeSnapshotRef: { apiVersion: SNAPSHOT_API, kind: 'VolumeSnapshot', namespace, name, uid },
    },
  };
}

export function snapshotParametersOf({ metadata }: KubeObject): Record<string, string> {
  const text = metadata.annotations?.[PARAMETERS];
  return text === undefined ? {} : JSON.parse(text);
}

/**
 * Returns the only node with access to the snapshot, or undefined if every node that runs its driver has access. For
 * a local-path volume, it is the node that takes the snapshot, which every node can then read.
 */
export function managingNodeOf({ metadata }: KubeObject): string | undefined {
  return metadata.labels?.[MANAGED_BY];
}

/** Stores the parts of a node's answer for which Kubernetes' status has no field. */
export function withAnswer(
  content: SnapshotContent,
  answer: { at: number; pausedMs?: number; copyPercent?: number; isVerified?: boolean; listing?: string },
): SnapshotContent {
  const { at, pausedMs, copyPercent, isVerified, listing } = answer;
  const added = {
    ...(pausedMs !== undefined && { [PAUSED_MS]: String(pausedMs) }),
    ...(copyPercent !== undefined && { [COPY_PERCENT]: String(copyPercent) }),
    ...(isVerified && { [VERIFIED_AT]: timestamp(at) }),
    ...(listing !== undefined && { [LISTING]: listing }),
  };
  if (Object.keys(added).length === 0) return content;
  const annotations = { ...content.metadata.annotations, ...added };
  return { ...content, metadata: { ...content.metadata, annotations } };
}

export function observedContentOf({ metadata, spec, status = {} }: SnapshotContent): ObservedContent {
  const pausedMs = spec?.source.volumeHandle ? Number(metadata.annotations?.[PAUSED_MS]) : 0;
  const { readyToUse = false, creationTime, restoreSize, error } = status;
  return {
    readyToUse,
    ...(creationTime !== undefined && { creationTime: Math.floor(creationTime / 1e6) }),
    ...(restoreSize !== undefined && { restoreSize }),
    ...(Number.isSafeInteger(pausedMs) && pausedMs > 0 && { pausedMs }),
    ...(error && { error: { message: error.message ?? '', time: error.time ?? '' } }),
  };
}
