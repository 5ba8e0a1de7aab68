// Admission of PersistentVolumeClaims: sets the default StorageClass, and allows expansion only if the class does.

import { keyOf } from '../../../messaging/identity.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { compareQuantities } from '../../../schemas/quantity.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import { isFallbackClass } from '../../../schemas/volume/default-class.ts';
import { defaultOf, type StorageClass } from '../../../schemas/volume/storage-class.ts';
import type { Admit, Claim } from '../../kernel/registry/admission.ts';
import { readKept } from '../../kernel/store/kept.ts';

/** Equivalent of Kubernetes' DefaultStorageClass admission plugin. */
export const admitClass: Admit = async (body, others) => {
  const { spec } = (body ?? {}) as { spec?: { storageClassName?: unknown } };
  if (spec?.storageClassName !== undefined) return {};
  const usual = defaultOf(others.all('storageclasses') as Iterable<StorageClass>);
  return usual && !isFallbackClass(usual) ? { storageClassName: usual.metadata.name } : {};
};

/** Equivalent of Kubernetes' PersistentVolumeClaimResize admission plugin. */
export const admitGrowth: Claim = async ({ before, after, view, bucket }) => {
  const [was, is] = [before, after].map((claim) => (claim as VolumeClaim | undefined)?.spec);
  const [former, size] = [was, is].map((spec) => spec?.resources?.requests?.storage ?? '0');
  if (!before || compareQuantities(size!, former!) <= 0) return undefined;
  const id = { plural: 'storageclasses' as const, namespace: '', name: is?.storageClassName ?? '' };
  const found = id.name === '' ? undefined : (view.get(keyOf(id)) ?? (await readKept(bucket, id)));
  if (found?.record.object.allowVolumeExpansion) return undefined;
  const why =
    'only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must';
  const { name } = after.metadata;
  throw new TroupeError('FORBIDDEN', `persistentvolumeclaims "${name}" is forbidden: ${why} support resize`);
};
