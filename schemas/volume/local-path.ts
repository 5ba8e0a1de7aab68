// Recognizes the volumes of the built-in provisioner of directories, and those of them whose node is lost. Pure.
import { isConditionTrue } from '../conditions.ts';
import type { Node } from '../node.ts';
import type { PersistentVolume } from './persistent-volume.ts';

/** The provisioner of directories on the node's disk. */
export const LOCAL_PATH = 'troupe.dev/local-path';
export const PROVISIONED_BY = 'pv.kubernetes.io/provisioned-by';
/** The annotation that asks a `Lost` claim to get a new volume from the VolumeSnapshot with this name. */
export const RESTORE_FROM = 'troupe.dev/restore-from';
/** The annotation of a restored claim that names the volume that it had before. */
export const REPLACED_VOLUME = 'troupe.dev/replaced-volume';
/** The annotation that differs for each restore of a claim, so that its new volume never has an earlier one's name. */
export const RESTORE_ID = 'troupe.dev/restore-id';
/** The annotation of a volume that a restore of the cluster has released, from which its claim can be created again. */
export const FORMER_CLAIM = 'troupe.dev/former-claim';
/** As a volume's `claimRef.uid`, it matches no claim, so the volume is `Released` and its claim is `Lost`. */
export const RELEASED_FOR_RESTORE = 'released-for-restore';

const HOSTNAME = 'kubernetes.io/hostname';

export function isLocalPathVolume({ metadata, spec }: PersistentVolume): boolean {
  return metadata.annotations?.[PROVISIONED_BY] === LOCAL_PATH && spec?.local !== undefined;
}

export interface VolumeHome {
  readonly name: string;
  /** Undefined if the Node was deleted. */
  readonly node: Node | undefined;
  /** Why no pod can run there, such as `is not ready`. Undefined for a ready node. */
  readonly loss: string | undefined;
}

export function hostnameOfNode({ metadata }: Node): string {
  return metadata.labels?.[HOSTNAME] ?? metadata.name;
}

export function hostnameOfVolume({ spec }: PersistentVolume): string | undefined {
  const [term] = spec?.nodeAffinity?.required?.nodeSelectorTerms ?? [];
  return term?.matchExpressions?.find(({ key }) => key === HOSTNAME)?.values?.[0];
}

/** The node that has the volume's data. Undefined for a volume of another provisioner. */
export function homeOf(volume: PersistentVolume, nodes: readonly Node[]): VolumeHome | undefined {
  const hostname = hostnameOfVolume(volume);
  if (!isLocalPathVolume(volume) || hostname === undefined) return undefined;
  const node = nodes.find((one) => hostnameOfNode(one) === hostname);
  if (!node) return { name: hostname, node, loss: 'no longer exists' };
  const isReady = isConditionTrue(node.status?.conditions, 'Ready');
  return { name: node.metadata.name, node, loss: isReady ? undefined : 'is not ready' };
}
