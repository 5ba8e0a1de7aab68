// Resolves a claim's data source: a snapshot to restore, or another claim to clone. The rules and messages follow
// Kubernetes' external provisioner. Pure.

import { matchesNodeSelector } from '../../../schemas/pod/node-selector.ts';
import type { ContentSource } from '../../../schemas/protocols/volume.ts';
import { bytesOf } from '../../../schemas/quantity.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import { LOCAL_PATH } from '../../../schemas/volume/local-path.ts';
import type { SecretReference } from '../../../schemas/volume/secret-references.ts';
import { secretOfContent } from '../driver-secrets.ts';
import { isBeingDeleted } from '../finalizers.ts';
import { managingNodeOf } from '../snapshot/object.ts';
import type { StorageNode, StorageTable } from '../table.ts';
import { claimDataSource, dataSourceKey } from './data-source-key.ts';

export interface DataSource {
  /** Absent for an empty volume. */
  readonly from?: ContentSource;
  /** The Secret of the snapshot's repository. */
  readonly secret?: SecretReference;
  /** Whether the source is accessible from a node. */
  readonly isAccessibleFrom: (node: StorageNode) => boolean;
}

/** Returns the resolved source, or a message that explains why the volume cannot be provisioned from it now. */
export function resolveDataSource(
  claim: VolumeClaim,
  provisioner: string,
  table: StorageTable,
): DataSource | string {
  const source = claimDataSource(claim.spec ?? {});
  if (!source) return { isAccessibleFrom: () => true };
  const { kind, name, namespace } = source;
  const key = dataSourceKey(claim);
  if (key === undefined) return `claim dataSource ${kind} is not supported`;
  if (namespace && namespace !== claim.metadata.namespace) {
    return `claim dataSource ${namespace}/${name} is in another namespace, which is not supported`;
  }
  if (provisioner === LOCAL_PATH && kind !== 'VolumeSnapshot')
    return `${provisioner} cannot clone a claim: take a VolumeSnapshot, and use that as the dataSource`;
  // CSI driver names are plain domain names, so this provisioner is not a CSI driver.
  if (provisioner.includes('/') && provisioner !== LOCAL_PATH)
    return `${provisioner} provisions only empty volumes, but the claim has a dataSource`;
  const query = { key, name, provisioner, table, sizeBytes: sizeOf(claim) };
  const found = kind === 'VolumeSnapshot' ? snapshotSource(query) : claimSource(query, claim);
  if (typeof found !== 'string') return found;
  return `error getting handle for DataSource Type ${kind} by Name ${name}: ${found}`;
}

interface SourceQuery {
  readonly key: string;
  readonly name: string;
  readonly provisioner: string;
  readonly table: StorageTable;
  readonly sizeBytes: number;
}

const sizeOf = ({ spec }: VolumeClaim) => bytesOf(spec?.resources?.requests?.storage ?? '0');

function snapshotSource({ key, name, provisioner, table, sizeBytes }: SourceQuery): DataSource | string {
  const snapshot = table.snapshots.snapshot(key)?.object;
  if (!snapshot) return `error getting snapshot ${name} from api server: volumesnapshots "${name}" not found`;
  const { readyToUse, restoreSize, boundVolumeSnapshotContentName: bound } = snapshot.status ?? {};
  if (!bound) return `snapshot ${name} not bound`;
  const content = table.snapshots.content(bound)?.object;
  if (content?.spec?.volumeSnapshotRef.uid !== snapshot.metadata.uid) {
    return `snapshotContent ${bound} is not bound to snapshot ${name}`;
  }
  if (content!.spec!.driver !== provisioner) {
    return `snapshot ${name} uses driver ${content!.spec!.driver}, but the claim's class uses ${provisioner}`;
  }
  // Only the content is checked: a deleted snapshot is retained until the pending restores from it finish.
  if (isBeingDeleted(content!)) return `snapshot ${name} is currently being deleted`;
  const { snapshotHandle } = content!.status ?? {};
  if (!readyToUse || !snapshotHandle) return `snapshot ${name} is not Ready`;
  const neededBytes = bytesOf(restoreSize ?? '0');
  if (sizeBytes < neededBytes) {
    const less = `${sizeBytes} is less than the size ${neededBytes}`;
    return `requested volume size ${less} for the source snapshot ${name}`;
  }
  if (provisioner === LOCAL_PATH)
    return { from: { snapshotHandle }, secret: secretOfContent(content!), isAccessibleFrom: () => true };
  const manager = managingNodeOf(content!);
  return {
    from: { snapshotHandle },
    isAccessibleFrom: (node) => manager === undefined || node.name === manager,
  };
}

function claimSource(
  { key, name, provisioner, table, sizeBytes }: SourceQuery,
  claim: VolumeClaim,
): DataSource | string {
  const source = table.claim(key)?.object;
  if (!source) return `error getting PVC ${name} from api server: persistentvolumeclaims "${name}" not found`;
  if (isBeingDeleted(source)) return `the PVC DataSource ${name} is currently being deleted`;
  const volume = table.volume(source.spec?.volumeName ?? '')?.object.spec;
  if (source.status?.phase !== 'Bound' || !volume) return `the PVC DataSource ${name} is not bound`;
  const { csi, nodeAffinity, capacity } = volume;
  if (csi?.driver !== provisioner) {
    const driver = csi ? `driver ${csi.driver}` : 'no CSI driver';
    return `the volume of PVC ${name} uses ${driver}, but the claim's class uses ${provisioner}`;
  }
  if (source.spec?.volumeMode !== claim.spec?.volumeMode) {
    return `the source PVC and destination PVCs must have the same volume mode for cloning`;
  }
  const neededBytes = bytesOf(capacity?.storage ?? '0');
  if (sizeBytes < neededBytes) {
    const sizes = `requested ${sizeBytes} but source is ${neededBytes}`;
    return `new PVC request must be greater than or equal in size to the specified PVC data source, ${sizes}`;
  }
  const { required } = nodeAffinity ?? {};
  const isAccessibleFrom = (node: StorageNode) => !required || matchesNodeSelector(required, node);
  return { from: { volumeHandle: csi.volumeHandle }, isAccessibleFrom };
}
