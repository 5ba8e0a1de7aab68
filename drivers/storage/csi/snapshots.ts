// CSI snapshots, and volumes that are restored from a snapshot or cloned from another volume. A driver without the
// capability is not called. If a driver ignores the source and creates an empty volume, the volume is deleted.

import { VolumeProblem } from '../../../actors/node/ports/volumes.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { RemoveSnapshot, SnapshotAnswer, TakeSnapshot } from '../../../schemas/protocols/snapshot.ts';
import type { Provision } from '../../../schemas/protocols/volume.ts';
import type { CsiDriver, Wire } from './driver.ts';

const SNAPSHOTS = 'controller/CREATE_DELETE_SNAPSHOT';
/** Class parameters with this prefix are reserved for the cluster and not passed to the driver. */
const RESERVED_PREFIX = 'csi.storage.k8s.io/';

/** Creates or looks up a snapshot and returns its status. Errors: VolumeProblem, UNAVAILABLE. */
export async function takeSnapshot(driver: CsiDriver, request: TakeSnapshot): Promise<SnapshotAnswer> {
  const { source, name, secrets } = request;
  if ('snapshotHandle' in source) return getSnapshot(driver, source.snapshotHandle, secrets);
  requireCapability(driver, SNAPSHOTS, 'snapshots');
  const parameters = Object.entries(request.parameters).filter(([key]) => !key.startsWith(RESERVED_PREFIX));
  const { snapshot } = await driver.controller('createSnapshot', {
    sourceVolumeId: source.volumeHandle,
    name,
    secrets,
    parameters: Object.fromEntries(parameters),
  });
  return toSnapshotResult(snapshot);
}

/** As in Kubernetes, a snapshot counts as ready if the driver cannot list snapshots. */
async function getSnapshot(
  driver: CsiDriver,
  snapshotId: string,
  secrets: Wire | undefined,
): Promise<SnapshotAnswer> {
  if (!driver.capabilities.has('controller/LIST_SNAPSHOTS'))
    return { done: true, handle: snapshotId, isReady: true };
  const { entries } = await driver.controller('listSnapshots', { snapshotId, secrets });
  if (entries.length > 0) return toSnapshotResult(entries[0].snapshot);
  throw new VolumeProblem(`listSnapshots: there is no snapshot ${snapshotId}`);
}

function toSnapshotResult(snapshot: Wire | null): SnapshotAnswer {
  if (!snapshot?.snapshotId) throw new VolumeProblem('the driver returned no snapshot');
  const { snapshotId, sizeBytes, creationTime, readyToUse } = snapshot;
  const takenAt = creationTime && creationTime.seconds * 1_000 + Math.floor(creationTime.nanos / 1e6);
  return {
    done: true,
    handle: snapshotId,
    isReady: readyToUse,
    ...(sizeBytes > 0 && { sizeBytes }),
    ...(takenAt && { takenAt }),
  };
}

export async function removeSnapshot(driver: CsiDriver, { handle, secrets }: RemoveSnapshot): Promise<void> {
  requireCapability(driver, SNAPSHOTS, 'snapshots');
  await driver.controller('deleteSnapshot', { snapshotId: handle, secrets });
}

/** Returns the CSI content source of a new volume, or undefined for an empty volume. Errors: VolumeProblem. */
export function contentSource(driver: CsiDriver, { from }: Provision): Wire | undefined {
  if (!from) return undefined;
  if ('snapshotHandle' in from) {
    requireCapability(driver, SNAPSHOTS, 'snapshot restore');
    return { snapshot: { snapshotId: from.snapshotHandle } };
  }
  requireCapability(driver, 'controller/CLONE_VOLUME', 'clone operations');
  return { volume: { volumeId: from.volumeHandle } };
}

/** Deletes a new volume that lacks its requested content source. Errors: VolumeProblem. */
export async function checkContent(
  driver: CsiDriver,
  { from, secrets }: Provision,
  { contentSource: source, volumeId }: Wire,
): Promise<void> {
  if (!from || source) return;
  await deleteUnusableVolume(driver, { volumeId, secrets });
  throw new VolumeProblem('createVolume: volume content source missing: the driver created an empty volume');
}

/** Deletes a newly created volume that is unusable. Errors: UNAVAILABLE if the deletion fails. */
export async function deleteUnusableVolume({ controller }: CsiDriver, volume: Wire): Promise<void> {
  await controller('deleteVolume', volume).catch((error: Error) => {
    throw new TroupeError('UNAVAILABLE', error.message);
  });
}

function requireCapability(
  { capabilities: can, name }: CsiDriver,
  capability: string,
  feature: string,
): void {
  if (can.has(capability)) return;
  const [, missing] = capability.split('/');
  throw new VolumeProblem(`CSI driver ${name} does not support ${feature}: it does not offer ${missing}`);
}
