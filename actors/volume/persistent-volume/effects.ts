// Effects of the PersistentVolume actor: reads its claim from the store, and asks a provisioner to delete the backing
// storage. All are idempotent, and the machine makes the decisions.
//
// Results: `volume.kept` means that the claim still exists, `volume.unwanted` that the claim never used this volume,
// and `volume.stuck` that the deletion failed.

import { asTroupeError } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { UnprovisionAnswer, type VolumeSource } from '../../../schemas/protocols/volume.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import type { EventDetails, PerformEffect } from '../../machines/index.ts';
import { decodeRecord, objectBucket, readPlainRecord } from '../../runtime/index.ts';
import { deletionSecret, readDriverSecrets } from '../driver-secrets.ts';
import { callProvisioner } from '../provisioners.ts';
import { isExternallyManaged } from '../sidecars.ts';
import { storageTableOf } from '../table.ts';
import { type AttacherWork, attachmentNameOf, buildAttachment } from './attacher.ts';
import { isClaimBoundElsewhere, PROVISIONED_BY, volumeSpecOf, wasNeverUsed } from './object.ts';

const verify: PerformEffect = async (_params, scope) => {
  const { claimRef } = volumeSpecOf(scope.object);
  const { namespace = '', name = '', uid } = claimRef ?? {};
  const id = { plural: 'persistentvolumeclaims', namespace, name } as const;
  const bucket = await objectBucket(scope);
  const claim = await readPlainRecord(bucket, id);
  const { metadata, spec } = claim?.record.object ?? {};
  if (metadata?.uid === uid) {
    return { type: isClaimBoundElsewhere(spec, scope.object) ? 'volume.unwanted' : 'volume.kept' };
  }
  const last = await lastClaimVersion(bucket, keyOf(id), uid);
  return { type: last && wasNeverUsed(last, scope.object) ? 'volume.unwanted' : 'volume.released' };
};

/** Returns the last stored version of a deleted claim, or undefined if the history no longer has it. */
async function lastClaimVersion(
  bucket: Bucket,
  key: string,
  uid: string | undefined,
): Promise<VolumeClaim | undefined> {
  const objects = (await bucket.history(key))
    .filter(({ operation }) => operation === 'put')
    .map(({ value }) => decodeRecord<'persistentvolumeclaims'>(value, key).object);
  return objects.findLast(({ metadata }) => metadata.uid === uid);
}

const remove: PerformEffect = async (
  params: { forceDetachedNodeIds: readonly string[] } | undefined,
  scope,
) => {
  const { name, annotations = {} } = scope.object.metadata;
  const { local, hostPath, nfs, csi, nodeAffinity } = volumeSpecOf(scope.object);
  const provisioner = annotations[PROVISIONED_BY];
  // A statically provisioned volume is left for the user to delete, even if a driver could delete it.
  if (provisioner === undefined) {
    const why = 'no deletable volume plugin matched';
    return {
      type: 'volume.stuck',
      message: `error getting deleter volume plugin for volume "${name}": ${why}`,
    };
  }
  const table = storageTableOf(scope.view);
  if (isExternallyManaged(scope.object, table)) return { type: 'volume.delegated' };
  const target = table.selectProvisioner(provisioner, scope.uid, nodeAffinity?.required);
  if (target === undefined) {
    return { type: 'volume.stuck', message: `no ready node with access to it runs ${provisioner}` };
  }
  const source = JSON.parse(JSON.stringify({ local, hostPath, nfs, csi })) as VolumeSource;
  try {
    const secrets = await readDriverSecrets(deletionSecret(scope.object), scope);
    const { forceDetachedNodeIds = [] } = params ?? {};
    const isLost = forceDetachedNodeIds.length > 0;
    const attach = isLost ? await readDriverSecrets(csi?.controllerPublishSecretRef, scope) : {};
    const lost = isLost && { lostMachines: forceDetachedNodeIds, attachSecrets: attach.secrets };
    const body = { name, provisioner, source, ...secrets, ...lost };
    const request = { target, verb: 'unprovision', body, replyCodec: UnprovisionAnswer } as const;
    return (await callProvisioner(request, scope)).done ? { type: 'volume.removed' } : undefined;
  } catch (error) {
    return { type: 'volume.stuck', message: asTroupeError(error).message };
  }
};

const syncAttachments: PerformEffect = async ({ create, remove }: AttacherWork, { object, ask }) => {
  const send = (node: string, type: string, body: object) =>
    ask(
      { plural: 'volumeattachments', namespace: '', name: attachmentNameOf(object, node) },
      { type, body },
    ).catch((error: unknown) => {
      if (!hasCode(error, 'ALREADY_EXISTS', 'NOT_FOUND', 'CONFLICT')) throw error;
    });
  await Promise.all([
    ...remove.map(({ node, uid }) => send(node, 'object.delete', { preconditions: { uid } })),
    ...create.map((node) => send(node, 'object.create', buildAttachment(object, node))),
  ]);
  return undefined;
};

const note: PerformEffect = async (details: EventDetails, scope) => {
  scope.recordEvent(details);
  return undefined;
};

export const volumeEffects = { verify, remove, syncAttachments, note };
