// Finds the object that a claim names as its data source. Pure.
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import type { ClaimSpec } from '../../../schemas/volume/claim-spec.ts';
import { SNAPSHOT_GROUP } from '../../../schemas/volume/snapshot.ts';
import { claimKey } from '../pod-claims.ts';
import { snapshotKey } from '../snapshot/table.ts';

/** Returns the claim's data source. `dataSourceRef` takes precedence; if both fields are set, they are equal. */
export function claimDataSource({ dataSource, dataSourceRef }: ClaimSpec): ClaimSpec['dataSourceRef'] {
  return dataSourceRef ?? dataSource;
}

/** Returns the key of the claim's data source, if that is a snapshot or another claim. */
export function dataSourceKey({ metadata: { namespace }, spec = {} }: VolumeClaim): string | undefined {
  const { kind, name, apiGroup = '' } = claimDataSource(spec) ?? {};
  if (kind === 'VolumeSnapshot' && apiGroup === SNAPSHOT_GROUP) return snapshotKey(namespace, name);
  return kind === 'PersistentVolumeClaim' && apiGroup === '' ? claimKey(namespace, name) : undefined;
}
