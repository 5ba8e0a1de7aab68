// Effects of the VolumeSnapshotContent actor: asks a node that runs its driver to create or delete the snapshot, and
// reads its VolumeSnapshot from the store. All are idempotent, and the machine makes the decisions.
//
// Results: `content.refused` is a final failure, and `content.stuck` an unknown outcome or a failed deletion.
// `content.kept` means that the VolumeSnapshot still exists, and `content.free` that it does not.

import { readPositions } from '../../../messaging/consumer-positions.ts';
import { asTroupeError } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { SnapshotAnswer, type TakeSnapshot } from '../../../schemas/protocols/snapshot.ts';
import { UnprovisionAnswer } from '../../../schemas/protocols/volume.ts';
import { LOCAL_PATH, RELEASED_FOR_RESTORE } from '../../../schemas/volume/local-path.ts';
import { isSameRepository, READ_ONLY } from '../../../schemas/volume/restic.ts';
import type { SnapshotContent } from '../../../schemas/volume/snapshot-content.ts';
import { originTags } from '../../../schemas/volume/snapshot-tags.ts';
import type { EffectScope, EventDetails, PerformEffect } from '../../machines/index.ts';
import { clusterId, objectBucket, readPlainRecord } from '../../runtime/index.ts';
import { catchUp } from '../catch-up.ts';
import { readDriverSecrets, secretOfContent } from '../driver-secrets.ts';
import { claimKey } from '../pod-claims.ts';
import { callProvisioner, FINAL_ERRORS } from '../provisioners.ts';
import { damageOf, recordFailedPrune, twoWritersOf } from '../repository/health.ts';
import { hasSidecars } from '../sidecars.ts';
import { driverNameFor, managingNodeOf, snapshotParametersOf } from '../snapshot/object.ts';
import { storageTableOf } from '../table.ts';
import { contentSpecOf } from './machine.ts';

/** Retries without an outcome after which the error is reported. */
const WARN_AFTER_RETRIES = 2;
/** The share of its room above which a temporary copy is reported. */
const WARN_AT_COPY_PERCENT = 70;

/**
 * Returns a node or service that runs the driver, or undefined if none is available. For a deletion, `attempts` counts
 * its failures.
 */
function pickSnapshotter(
  { object, view, uid }: EffectScope<SnapshotContent>,
  attempts?: number,
): string | undefined {
  const manager = managingNodeOf(object);
  const isAllowed = ({ name }: { name: string }) => manager === undefined || name === manager;
  const { driver, source } = contentSpecOf(object);
  const table = storageTableOf(view);
  if (driver !== LOCAL_PATH) return table.selectProvisioner(driver, uid, undefined, isAllowed);
  // Any node can reach a snapshot that is in its repository. After an error, another may get the request.
  const seed = `${uid}${attempts || (object.status?.error?.time ?? '')}`;
  const isStored = (source.snapshotHandle ?? object.status?.snapshotHandle) !== undefined;
  const preferred = table.selectProvisioner(driver, seed, undefined, isAllowed);
  if (preferred !== undefined || !isStored) return preferred;
  return table.selectProvisioner(driver, seed);
}

/** The claim with which the snapshot of a local-path volume is tagged. */
function claimOf({ object, view }: EffectScope<SnapshotContent>): TakeSnapshot['claim'] {
  const { driver, source } = contentSpecOf(object);
  if (driver !== LOCAL_PATH) return undefined;
  const volume = storageTableOf(view).volume(source.volumeHandle ?? '')?.object;
  const { namespace, name, uid } = volume?.spec?.claimRef ?? {};
  return namespace && name && uid ? { namespace, name, uid } : undefined;
}

function clusterUidOf({ view, cluster }: EffectScope<SnapshotContent>): string {
  return view.get(keyOf(clusterId(cluster)))?.record.object.metadata.uid ?? '';
}

/**
 * The fields that only a request for a new snapshot of a local-path volume has. The node keeps the tags of the request
 * that begins its copy, so the volume has all that was acknowledged up to their positions.
 */
async function localPathFields(scope: EffectScope<SnapshotContent>): Promise<Partial<TakeSnapshot>> {
  const { driver, source, volumeSnapshotRef } = contentSpecOf(scope.object);
  if (driver !== LOCAL_PATH || !source.volumeHandle) return {};
  const table = storageTableOf(scope.view);
  const claim = claimOf(scope);
  const { namespace = '' } = volumeSnapshotRef;
  const consumers = [...scope.view.all('natsconsumers')]
    .map(({ record }) => record.object)
    .filter(({ metadata }) => metadata.namespace === namespace);
  const home = scope.view.get(keyOf({ plural: 'namespaces', namespace: '', name: namespace }))?.record.object;
  const tags = originTags({
    name: volumeSnapshotRef.name,
    volume: source.volumeHandle,
    cluster: { name: scope.cluster, uid: clusterUidOf(scope) },
    manifest: claim && table.claim(claimKey(claim.namespace, claim.name))?.object,
    positions: await readPositions(scope.world.store.jetStream, consumers),
    namespaceLabels: home && (home.metadata.labels ?? {}),
  });
  return { ...(claim && { claim }), tags, verifies: damageOf(scope.object, table) !== undefined };
}

/** Adds what only the cluster knows to a node's listing. */
function completeListing(listing: string, scope: EffectScope<SnapshotContent>): string {
  const damage = damageOf(scope.object, storageTableOf(scope.view))?.message;
  return JSON.stringify({ ...JSON.parse(listing), clusterUid: clusterUidOf(scope), damage });
}

function warnOfLittleRoom(copyPercent: number, scope: EffectScope<SnapshotContent>): void {
  if (copyPercent <= WARN_AT_COPY_PERCENT) return;
  const { namespace, name } = contentSpecOf(scope.object).volumeSnapshotRef;
  const message =
    `the temporary copy for snapshot ${namespace}/${name} took ${copyPercent}% of the room on its disk: ` +
    'free some space, or set copyDirectory in the VolumeSnapshotClass';
  scope.recordEvent({ type: 'Warning', reason: 'SnapshotRoomLow', message });
}

/** Says why the cluster must not change the repository. Undefined if it may. */
function readOnlyMessage(
  repository: string | undefined,
  { object, view }: EffectScope<SnapshotContent>,
): string | undefined {
  if (repository === undefined || contentSpecOf(object).driver !== LOCAL_PATH) return undefined;
  const { volumeSnapshotClassName } = contentSpecOf(object);
  const marked = [...storageTableOf(view).snapshots.allClasses()].find(
    ({ metadata, parameters }) =>
      metadata.annotations?.[READ_ONLY] !== undefined &&
      (isSameRepository(parameters?.repository, repository) || metadata.name === volumeSnapshotClassName),
  );
  if (!marked) return undefined;
  return (
    'the repository is read-only: unless the original of this restored cluster still runs, ' +
    `remove the annotation ${READ_ONLY} from VolumeSnapshotClass ${marked.metadata.name}`
  );
}

const noDriverMessage = ({ driver }: { driver: string }) => `no ready node with access to it runs ${driver}`;

const take: PerformEffect<SnapshotContent> = async ({ retries }: { retries: number }, scope) => {
  const { object } = scope;
  const { driver, source } = contentSpecOf(object);
  if (hasSidecars(driver, storageTableOf(scope.view))) return { type: 'content.delegated' };
  const target = pickSnapshotter(scope);
  // On a retry the failure is not final, since an earlier request may have created the snapshot. But the node of a
  // local-path volume may never return, and the content could then not be deleted.
  const failed = (message: string) => ({
    type: retries === 0 || driver === LOCAL_PATH ? 'content.refused' : 'content.stuck',
    message,
  });
  if (target === undefined) return failed(noDriverMessage({ driver }));
  const claim = claimOf(scope);
  // A node that returns must not store its old data as the claim's newest snapshot.
  if (claim?.uid === RELEASED_FOR_RESTORE) return failed('the claim was restored to another volume');
  const refusal = source.volumeHandle && readOnlyMessage(snapshotParametersOf(object).repository, scope);
  if (refusal) return failed(refusal);
  let secrets: object;
  try {
    secrets = await readDriverSecrets(secretOfContent(object), scope);
  } catch (error) {
    return failed(asTroupeError(error).message);
  }
  try {
    const body = {
      name: driverNameFor(object),
      driver,
      source,
      parameters: snapshotParametersOf(object),
      ...(await localPathFields(scope)),
      ...secrets,
    };
    const request = { target, verb: 'snapshot', body, replyCodec: SnapshotAnswer } as const;
    const answer = await callProvisioner(request, scope);
    if (!answer.done) return undefined;
    const { done: _done, listing, ...driverStatus } = answer;
    warnOfLittleRoom(answer.copyPercent ?? 0, scope);
    return {
      type: 'content.taken',
      ...driverStatus,
      ...(listing && { listing: completeListing(listing, scope) }),
    };
  } catch (error) {
    const { message } = asTroupeError(error);
    if (hasCode(error, ...FINAL_ERRORS)) return { type: 'content.refused', message };
    return retries >= WARN_AFTER_RETRIES ? { type: 'content.stuck', message } : undefined;
  }
};

const verify: PerformEffect<SnapshotContent> = async (_params, scope) => {
  const { namespace = '', name = '', uid } = contentSpecOf(scope.object).volumeSnapshotRef;
  if (!uid) return { type: 'content.free' };
  const bucket = await objectBucket(scope);
  const snapshot = await readPlainRecord(bucket, { plural: 'volumesnapshots', namespace, name });
  const { metadata } = snapshot?.record.object ?? {};
  const exists = metadata?.uid === uid && metadata.deletionTimestamp === undefined;
  return { type: exists ? 'content.kept' : 'content.free' };
};

const remove: PerformEffect<SnapshotContent> = async (
  { handle, attempts = 0 }: { handle?: string; attempts?: number },
  scope,
) => {
  const { object } = scope;
  const { driver } = contentSpecOf(object);
  if (hasSidecars(driver, storageTableOf(scope.view))) {
    // The sidecar deletes only the snapshot of a terminating content.
    if (!object.metadata.deletionTimestamp)
      await scope.ask(scope.self, { type: 'object.delete', body: { preconditions: { uid: scope.uid } } });
    return { type: 'content.delegated' };
  }
  const target = pickSnapshotter(scope, attempts);
  if (target !== undefined && handle === undefined) return { type: 'content.removed' };
  if (target === undefined) return { type: 'content.stuck', message: noDriverMessage({ driver }) };
  // The view must have the annotations that were set before the deletion.
  if (driver === LOCAL_PATH) await catchUp(scope);
  const refusal =
    readOnlyMessage(handle?.split('#')[0], scope) ?? twoWritersOf(object, storageTableOf(scope.view));
  if (refusal) return { type: 'content.stuck', message: refusal };
  try {
    const secrets = await readDriverSecrets(secretOfContent(object), scope);
    const body = { name: driverNameFor(object), driver, handle, ...secrets };
    const { done } = await callProvisioner(
      { target, verb: 'unsnapshot', body, replyCodec: UnprovisionAnswer },
      scope,
    );
    return done ? { type: 'content.removed' } : undefined;
  } catch (error) {
    const { message, details } = asTroupeError(error);
    // The snapshot is gone, and the class repeats the prune.
    if (details.isPruneFailure && (await recordFailedPrune(message, scope)))
      return { type: 'content.removed' };
    return { type: 'content.stuck', message };
  }
};

const note: PerformEffect<SnapshotContent> = async (details: EventDetails, scope) => {
  scope.recordEvent(details);
  return undefined;
};

export const contentEffects = { take, verify, remove, note };
