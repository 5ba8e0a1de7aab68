// Admission of PersistentVolumeClaims: sets the default StorageClass, and allows expansion only if the class does.

import { keyOf } from '../../../messaging/identity.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import { compareQuantities } from '../../../schemas/quantity.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import { isFallbackClass } from '../../../schemas/volume/default-class.ts';
import { snapshotScheduleOf } from '../../../schemas/volume/snapshot-schedule.ts';
import { defaultStorageClassOf } from '../../../schemas/volume/storage-class.ts';
import type { AdmissionHost, AdmissionRequest } from '../../resources/index.ts';
import { readPlainRecord } from '../../runtime/index.ts';
import { storageTableOf } from '../table.ts';
import { scheduleWarning } from './snapshot-retention.ts';

/** Equivalent of Kubernetes' DefaultStorageClass admission plugin. */
export function admitDefaultStorageClass(
  { operation, body, object }: AdmissionRequest<VolumeClaim>,
  { view }: AdmissionHost,
): void {
  const { spec } = (body ?? {}) as { spec?: { storageClassName?: unknown } };
  if (operation !== 'CREATE' || spec?.storageClassName !== undefined) return;
  const defaultClass = defaultStorageClassOf(
    [...view.all('storageclasses')].map(({ record }) => record.object),
  );
  if (defaultClass && !isFallbackClass(defaultClass))
    object.spec = { ...object.spec, storageClassName: defaultClass.metadata.name };
}

/** Equivalent of Kubernetes' PersistentVolumeClaimResize admission plugin. */
export async function admitClaimResize(
  { oldObject: before, object: after }: AdmissionRequest<VolumeClaim>,
  { view, bucket }: AdmissionHost,
): Promise<void> {
  const [oldSpec, newSpec] = [before?.spec, after.spec];
  const [oldSize, size] = [oldSpec, newSpec].map((spec) => spec?.resources?.requests?.storage ?? '0');
  if (!before || compareQuantities(size!, oldSize!) <= 0) return;
  const id = { plural: 'storageclasses' as const, namespace: '', name: newSpec?.storageClassName ?? '' };
  const found = id.name === '' ? undefined : (view.get(keyOf(id)) ?? (await readPlainRecord(bucket, id)));
  if (found?.record.object.allowVolumeExpansion) return;
  const why =
    'only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must';
  const { name } = after.metadata;
  throw new TroupeError('FORBIDDEN', `persistentvolumeclaims "${name}" is forbidden: ${why} support resize`);
}

export function warnOfSchedule(
  { object, oldObject, warn }: AdmissionRequest<VolumeClaim>,
  { view }: AdmissionHost,
): void {
  if (sameJson(snapshotScheduleOf(object), oldObject && snapshotScheduleOf(oldObject))) return;
  const warning = scheduleWarning(object, storageTableOf(view));
  if (warning) warn(warning.message);
}
