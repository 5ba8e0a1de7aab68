// The effect that expands a claim's volume. If the driver has an external resizer, it waits until that has raised the
// volume's capacity, and only expands the volume on the node.
//
// Results: `claim.unexpanded` means that the expansion failed, and `claim.expandsLater` that the file system resize
// waits for pods to release the volume. `volume.grown` reports the new size to the volume.
import type { AnyEventObject } from 'xstate';
import type { TroupeError } from '../../../schemas/errors.ts';
import { type Expand, ExpandAnswer, type VolumeSource } from '../../../schemas/protocols/volume.ts';
import { bytesOf, formatBytes } from '../../../schemas/quantity.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import type { PersistentVolume } from '../../../schemas/volume/persistent-volume.ts';
import type { EffectScope, PerformEffect } from '../../machines/index.ts';
import { catchUp } from '../catch-up.ts';
import { readDriverSecrets } from '../driver-secrets.ts';
import { deferredExpansionBytes, PROVISIONED_BY } from '../persistent-volume/object.ts';
import { callProvisioner } from '../provisioners.ts';
import { isExternallyManaged } from '../sidecars.ts';
import { storageTableOf } from '../table.ts';

/** The claim annotation with which external-resizer reports that the controller has done all the work. */
const NODE_EXPANSION_NOT_REQUIRED = 'volume.kubernetes.io/node-expansion-not-required';

type Scope = EffectScope<VolumeClaim>;

const failure = (message: string) => ({ type: 'claim.unexpanded', message });
const provisionerOf = ({ metadata, spec }: PersistentVolume) =>
  metadata.annotations?.[PROVISIONED_BY] ?? spec?.csi?.driver ?? '';

function attachedNodes(volume: string, { view }: Scope): string[] {
  return Object.values(storageTableOf(view).volume(volume)?.attachments ?? {}).map(({ node }) => node);
}

export const expand: PerformEffect<VolumeClaim> = async (
  { volume: name, resizeStatus }: { volume: string; resizeStatus?: string },
  scope,
) => {
  const table = storageTableOf(scope.view);
  const volume = table.volume(name)?.object;
  if (!volume) return failure(`persistentvolume "${name}" not found`);
  const isExternal = isExternallyManaged(volume, table);
  if (isExternal && resizeStatus?.startsWith('Controller')) return undefined;
  const sizeBytes = bytesOf(scope.object.spec!.resources?.requests?.storage ?? '0');
  const attached = attachedNodes(name, scope);
  try {
    const request = isExternal ? expandAfterResizer : expandWithProvisioner;
    const answer = await request(volume, sizeBytes, attached, scope);
    return await applyAnswer(answer, { name, sizeBytes, attached }, scope);
  } catch (error) {
    return failure((error as TroupeError).message);
  }
};

function requestFor(volume: PersistentVolume, sizeBytes: number, isAttached: boolean): Expand {
  const { local, hostPath, nfs, csi, volumeMode, accessModes, mountOptions } = volume.spec!;
  const source = JSON.parse(JSON.stringify({ local, hostPath, nfs, csi })) as VolumeSource;
  const deferredBytes = deferredExpansionBytes(volume);
  const usage = csi && { volumeMode, accessModes, mountOptions, isAttached, deferredBytes };
  return { name: volume.metadata.name, provisioner: provisionerOf(volume), source, sizeBytes, ...usage };
}

async function expandWithProvisioner(
  volume: PersistentVolume,
  sizeBytes: number,
  attached: readonly string[],
  scope: Scope,
): Promise<ExpandAnswer> {
  const { csi, nodeAffinity } = volume.spec!;
  const provisioner = provisionerOf(volume);
  const pick = (isAllowed?: (node: { name: string }) => boolean) =>
    storageTableOf(scope.view).selectProvisioner(provisioner, scope.uid, nodeAffinity?.required, isAllowed);
  // Prefer a node where the volume is attached, since it can also expand the file system.
  const target = pick(({ name }) => attached.includes(name)) ?? pick();
  if (target === undefined) throw new Error(`no ready node with access to it runs ${provisioner}`);
  const secrets = await readDriverSecrets(csi?.controllerExpandSecretRef, scope);
  const body = { ...requestFor(volume, sizeBytes, attached.length > 0), ...secrets };
  return callProvisioner({ target, verb: 'expand', body, replyCodec: ExpandAnswer }, scope);
}

async function expandAfterResizer(
  volume: PersistentVolume,
  sizeBytes: number,
  [target]: readonly string[],
  scope: Scope,
): Promise<ExpandAnswer> {
  await catchUp(scope);
  const { capacity, csi } = storageTableOf(scope.view).volume(volume.metadata.name)?.object.spec ?? {};
  const capacityBytes = bytesOf(capacity?.storage ?? '0');
  if (capacityBytes < sizeBytes) return { done: false };
  if (!csi || scope.object.metadata.annotations?.[NODE_EXPANSION_NOT_REQUIRED])
    return { done: true, capacityBytes };
  if (target === undefined) return { done: true, capacityBytes, isNodeExpansionDeferred: true };
  const body = { ...requestFor(volume, sizeBytes, true), deferredBytes: capacityBytes };
  return callProvisioner({ target, verb: 'expand', body, replyCodec: ExpandAnswer }, scope);
}

async function applyAnswer(
  answer: ExpandAnswer,
  { name, sizeBytes, attached }: { name: string; sizeBytes: number; attached: readonly string[] },
  scope: Scope,
): Promise<AnyEventObject | undefined> {
  const { done, isNodeExpansionDeferred } = answer;
  if (!done && !isNodeExpansionDeferred) return answer.isInUse ? { type: 'claim.expandsLater' } : undefined;
  const capacityBytes = answer.capacityBytes || sizeBytes;
  const storage = formatBytes(capacityBytes);
  if (capacityBytes < sizeBytes)
    return failure(`its capacity is ${storage}, less than the requested ${formatBytes(sizeBytes)}`);
  const grown = { type: 'volume.grown', sizeBytes: capacityBytes, isNodeExpansionDeferred };
  await scope.ask({ plural: 'persistentvolumes', namespace: '', name }, grown);
  if (!done) return { type: 'claim.expandsLater' };
  if (isNodeExpansionDeferred) {
    // A node that mounted the volume in the meantime missed the deferred expansion: the retry goes to that node.
    await catchUp(scope);
    if (attachedNodes(name, scope).some((node) => !attached.includes(node))) return undefined;
  }
  return { type: 'claim.expanded', storage };
}
