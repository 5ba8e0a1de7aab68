// Updates a claim's spec and Kubernetes annotations during binding and provisioning, and builds the PersistentVolume
// for a provisioned claim. Pure.

import { sha256 } from '../../../messaging/system/digest.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Provisioned } from '../../../schemas/protocols/volume.ts';
import { formatBytes } from '../../../schemas/quantity.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import { REPLACED_VOLUME, RESTORE_FROM, RESTORE_ID } from '../../../schemas/volume/local-path.ts';
import type { PersistentVolume, VolumeSpec } from '../../../schemas/volume/persistent-volume.ts';
import { SNAPSHOT_GROUP } from '../../../schemas/volume/snapshot.ts';
import { csiSecretRefs, deletionAnnotations, provisionerSecret } from '../driver-secrets.ts';
import { PROVISIONED_BY } from '../persistent-volume/object.ts';
import { SELECTED_NODE } from '../pod-claims.ts';
import type { ProvisionPlan } from './events.ts';
import { type Labels, volumeNodeAffinity } from './node-affinity.ts';

const BIND_COMPLETED = 'pv.kubernetes.io/bind-completed';
const BOUND_BY_CONTROLLER = 'pv.kubernetes.io/bound-by-controller';
const PROVISIONER = 'volume.kubernetes.io/storage-provisioner';
const BETA_PROVISIONER = 'volume.beta.kubernetes.io/storage-provisioner';

function annotated(object: KubeObject, more: Readonly<Record<string, string>>): KubeObject {
  const annotations = { ...object.metadata.annotations, ...more };
  return { ...object, metadata: { ...object.metadata, annotations } };
}

export function withClass(claim: VolumeClaim, storageClassName: string): KubeObject {
  return { ...claim, spec: { ...claim.spec, storageClassName } };
}

export function withBoundVolume(claim: VolumeClaim, volumeName: string): KubeObject {
  const isPreBound = Boolean(claim.spec!.volumeName);
  const object = annotated(claim, {
    [BIND_COMPLETED]: 'yes',
    ...(!isPreBound && { [BOUND_BY_CONTROLLER]: 'yes' }),
  });
  return { ...object, spec: { ...claim.spec, volumeName } };
}

export function withProvisioner(
  claim: VolumeClaim,
  { provisioner, node, isPodNode }: ProvisionPlan,
): KubeObject {
  return annotated(claim, { [PROVISIONER]: provisioner, ...(isPodNode && { [SELECTED_NODE]: node }) });
}

/** The annotations that ask an external provisioner for a volume. */
function delegation({ provisioner, node }: { provisioner: string; node?: string }): Record<string, string> {
  return {
    [PROVISIONER]: provisioner,
    [BETA_PROVISIONER]: provisioner,
    ...(node && { [SELECTED_NODE]: node }),
  };
}

export function withDelegation(claim: VolumeClaim, to: Parameters<typeof delegation>[0]): KubeObject {
  return annotated(claim, delegation(to));
}

export function isDelegatedTo({ metadata }: VolumeClaim, to: Parameters<typeof delegation>[0]): boolean {
  return Object.entries(delegation(to)).every(([name, value]) => metadata.annotations?.[name] === value);
}

/** Removes the selected-node annotation after provisioning failed, so that the next pod can use any node. */
export function withoutSelectedNode(claim: VolumeClaim): KubeObject {
  const { [SELECTED_NODE]: _node, ...annotations } = claim.metadata.annotations ?? {};
  return { ...claim, metadata: { ...claim.metadata, annotations } };
}

/** Unbinds the claim, and makes the snapshot its data source, so that it cannot get an empty volume. */
export function withRestoreSource(claim: VolumeClaim, snapshot: string): KubeObject {
  const { volumeName, ...spec } = claim.spec!;
  const annotations = { ...claim.metadata.annotations };
  for (const key of [RESTORE_FROM, SELECTED_NODE, BIND_COMPLETED, BOUND_BY_CONTROLLER])
    delete annotations[key];
  if (volumeName) annotations[REPLACED_VOLUME] = volumeName;
  const dataSource = { apiGroup: SNAPSHOT_GROUP, kind: 'VolumeSnapshot', name: snapshot };
  return {
    ...claim,
    metadata: { ...claim.metadata, annotations },
    spec: { ...spec, dataSource, dataSourceRef: { ...dataSource } },
  };
}

/** Returns the name of a claim's provisioned volume. It is deterministic, so the volume is created only once. */
export function volumeNameFor({ metadata }: KubeObject): string {
  const { [REPLACED_VOLUME]: replaced, [RESTORE_ID]: id = '' } = metadata.annotations ?? {};
  return `pvc-${metadata.uid}${replaced ? `-${sha256(replaced + id).slice(0, 8)}` : ''}`;
}

/** Builds the PersistentVolume for a provisioned volume. `labels` are the labels of the node that provisioned it. */
export function buildProvisionedVolume(
  claim: VolumeClaim,
  plan: ProvisionPlan,
  provisioned: Provisioned,
  labels: Labels | undefined,
): PersistentVolume {
  const { namespace, name, uid } = claim.metadata;
  const { accessModes, volumeMode } = claim.spec!;
  const nodeAffinity = volumeNodeAffinity(provisioned, plan.node, labels);
  const { source } = provisioned;
  const { parameters } = plan;
  const annotations = {
    [PROVISIONED_BY]: plan.provisioner,
    ...(source.csi && deletionAnnotations(provisionerSecret(parameters, claim))),
  };
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name: volumeNameFor(claim), annotations },
    spec: {
      accessModes,
      capacity: { storage: formatBytes(provisioned.capacityBytes) },
      claimRef: { apiVersion: 'v1', kind: 'PersistentVolumeClaim', namespace, name, uid },
      persistentVolumeReclaimPolicy: plan.reclaimPolicy as 'Delete',
      storageClassName: plan.storageClass,
      volumeMode,
      ...(plan.mountOptions && { mountOptions: plan.mountOptions }),
      ...(nodeAffinity && { nodeAffinity }),
      ...(source as object),
      ...(source.csi && { csi: { ...source.csi, ...csiSecretRefs(parameters, claim) } as VolumeSpec['csi'] }),
    },
  };
}
