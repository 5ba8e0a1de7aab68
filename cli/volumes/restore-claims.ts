// Gives claims new volumes from snapshots, or gives them a replaced volume back.
//
// An existing claim is never deleted, so no StatefulSet can create an empty one in its place. It goes from `Bound` to
// `Lost`, with which no pod starts, and from there to `Pending` with a data source. A deleted claim is created with its
// data source. Each step reads the claim again, so the command can be interrupted after any of them and run again.
import { randomUUID } from 'node:crypto';
import { isConditionTrue } from '../../schemas/conditions.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { LAST_MOMENT } from '../../schemas/jetstream/positions.ts';
import type { Node } from '../../schemas/node.ts';
import type { ObjectMeta } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import {
  RELEASED_FOR_RESTORE,
  REPLACED_VOLUME,
  RESTORE_FROM,
  RESTORE_ID,
} from '../../schemas/volume/local-path.ts';
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import { SNAPSHOT_GROUP } from '../../schemas/volume/snapshot.ts';
import type { Session } from '../session.ts';
import { consumersAhead, currentMoment, describeOutcome, rewindConsumers } from './consumers.ts';
import { importSnapshot } from './import-snapshot.ts';
import { scheduledPodsOf } from './lost-claims.ts';
import { CLAIMS, find, ignoring, isVolumeOf, pathOf, VOLUMES, waitFor } from './objects.ts';
import { CHOSEN_SOURCE, type ClaimRestore, referenceTo, restoredData } from './plan.ts';

/** The field manager that creates a deleted claim again. */
const CREATOR = 'troupe-volume-restore';
const RELEASED = { persistentVolumeReclaimPolicy: 'Retain', claimRef: { uid: RELEASED_FOR_RESTORE } };

/** Resolves when each claim waits for its new volume. Each step covers all claims, since a pod can use several. */
export async function restoreClaims(
  session: Session,
  restores: readonly ClaimRestore[],
  { keepConsumers = false },
): Promise<void> {
  // Workers go on until their claim's pods have stopped, so the consumers are compared again here.
  const setConsumersBack = async (some: readonly ClaimRestore[]) => {
    if (keepConsumers) return;
    const ahead = await consumersAhead(session, restoredData(some));
    await rewindConsumers(session, ahead);
    for (const one of ahead) for (const line of describeOutcome(one)) session.print(line);
  };
  for (const restore of restores) await prepareSource(session, restore);
  // The pods of such a claim can start as soon as it has its source.
  await setConsumersBack(restores.filter(({ claim }) => !claim.spec?.volumeName));
  const withVolume: ClaimRestore[] = [];
  for (const restore of restores) if (!(await restoreUnbound(session, restore))) withVolume.push(restore);
  for (const restore of withVolume) await releaseVolume(session, restore);
  await deletePods(session, withVolume);
  await setConsumersBack(withVolume);
  for (const restore of withVolume) await restoreLost(session, restore);
  for (const { claim, source } of restores)
    session.print(`claim ${pathOf(claim)} is being restored from ${source.name}`);
  session.print('Each claim is Bound once a pod needs it and its data is back: see "troupe get pvc -A".');
}

async function prepareSource(session: Session, { claim, source }: ClaimRestore): Promise<void> {
  const client = await session.client();
  const { uid, namespace = '' } = claim.metadata;
  if (!uid && !(await find(session, 'namespaces', namespace))) {
    const metadata = { name: namespace, labels: source.snapshot?.namespaceLabels };
    await client.create({ apiVersion: 'v1', kind: 'Namespace', metadata });
    session.print(`namespace ${namespace} created`);
  }
  if (source.snapshot) await importSnapshot(session, { namespace, name: source.name }, source.snapshot);
  // A claim prefers a volume that is reserved for it to its data source. An interrupted `--volume` leaves one.
  for (const volume of (await client.list(VOLUMES)).items as PersistentVolume[])
    if (isVolumeOf(volume, claim) && !volume.spec?.claimRef?.uid && volume.metadata.name !== source.name)
      await client.patch(VOLUMES, volume.metadata.name, { spec: RELEASED });
}

/** Restores a deleted or `Pending` claim. Resolves to false if the claim has a volume, or gets one meanwhile. */
async function restoreUnbound(session: Session, restore: ClaimRestore): Promise<boolean> {
  const { claim, source } = restore;
  if (!claim.metadata.uid) await reserveVolume(session, restore);
  const isCreated = !claim.metadata.uid && (await createClaim(session, restore));
  const { metadata, spec, status } = await read(session, claim);
  if (metadata.managedFields?.some(({ manager }) => manager === CREATOR))
    await releaseFields(session, metadata);
  if (isCreated) return true;
  if (status?.phase !== 'Pending') return false;
  const { [RESTORE_FROM]: requested, [REPLACED_VOLUME]: replaced = '' } = metadata.annotations ?? {};
  await reserveVolume(session, restore);
  if (!requested && spec?.dataSource?.name === source.name) return true;
  // A `Pending` claim accepts a source only if it has the second annotation. The API refuses it for a `Bound` one.
  const annotations = { [RESTORE_FROM]: source.name, [REPLACED_VOLUME]: replaced };
  await annotate(session, claim, annotations).catch(ignoring('INVALID'));
  const hasSource = (now: VolumeClaim) =>
    now.spec?.dataSource?.name === source.name || now.spec?.volumeName === source.name;
  const isSettled = (now: VolumeClaim) => hasSource(now) || now.status?.phase !== 'Pending';
  return hasSource(await waitForClaim(session, claim, 'is still being provisioned', isSettled));
}

/** Resolves to false if another client has created the claim meanwhile. */
async function createClaim(session: Session, { claim, source }: ClaimRestore): Promise<boolean> {
  const client = await session.client();
  const dataSource = { apiGroup: SNAPSHOT_GROUP, kind: 'VolumeSnapshot', name: source.name };
  const annotations = { ...claim.metadata.annotations, [REPLACED_VOLUME]: '' };
  const object = {
    ...claim,
    metadata: { ...claim.metadata, annotations },
    spec: { ...claim.spec, dataSource },
  };
  return (
    (await client.create(object, { fieldManager: CREATOR }).catch(ignoring('ALREADY_EXISTS'))) !== undefined
  );
}

/**
 * A server-side apply, such as Helm's, cannot change a field that another manager owns. One field keeps its owner,
 * because all fields of an object without managers belong to `troupe`.
 */
async function releaseFields(
  session: Session,
  { namespace, name, uid, managedFields: entries = [] }: ObjectMeta,
): Promise<void> {
  const fieldsV1 = { 'f:spec': { 'f:dataSource': {} } };
  const managedFields = entries.map((entry) => (entry.manager === CREATOR ? { ...entry, fieldsV1 } : entry));
  await (await session.client()).patch(CLAIMS, `${namespace}/${name}`, { metadata: { uid, managedFields } });
}

/** The volume is retained, because it can have newer data than its replacement. */
async function releaseVolume(session: Session, { claim, source }: ClaimRestore): Promise<void> {
  const client = await session.client();
  const { metadata, spec } = await read(session, claim);
  // A request that came too late for a `Pending` claim would take effect before the pods have stopped.
  if (metadata.annotations?.[RESTORE_FROM]) await annotate(session, claim, { [RESTORE_FROM]: null });
  const volume = await find<PersistentVolume>(session, VOLUMES, spec!.volumeName!);
  if (volume && isVolumeOf(volume, claim)) {
    const { name } = volume.metadata;
    // After an interruption, the consumers may have gone back already.
    const isReleased = volume.spec?.claimRef?.uid === RELEASED_FOR_RESTORE;
    const annotations = {
      [CHOSEN_SOURCE]: referenceTo(source),
      ...(!isReleased && { [LAST_MOMENT]: JSON.stringify(await currentMoment(session, claim)) }),
    };
    await client.patch(VOLUMES, name, { metadata: { annotations }, spec: RELEASED });
    if (name !== source.name) session.print(`volume ${name} retained`);
  }
  await waitForClaim(session, claim, 'has not released its volume', ({ status }) => status?.phase === 'Lost');
}

/** A pod that still has its data stops gracefully, and before its successor can start. */
async function deletePods(session: Session, restores: readonly ClaimRestore[]): Promise<void> {
  const client = await session.client();
  const deleted = new Map<string, Pod>();
  for (const { claim, isLost } of restores) {
    for (const pod of await scheduledPodsOf(client, claim)) {
      const node = await find<Node>(session, 'nodes', pod.spec!.nodeName!);
      const isForced = isLost || !isConditionTrue(node?.status?.conditions, 'Ready');
      const options = {
        ...(isForced && { gracePeriodSeconds: 0 }),
        preconditions: { uid: pod.metadata.uid },
      };
      await client.delete('pods', pathOf(pod), options).catch(ignoring('NOT_FOUND', 'CONFLICT'));
      if (isForced) session.print(`pod ${pathOf(pod)} deleted`);
      else deleted.set(pathOf(pod), pod);
    }
  }
  for (const [path, { metadata, spec }] of deleted) {
    const isGone = async () => (await find(session, 'pods', path))?.metadata.uid !== metadata.uid;
    const graceMs = (spec?.terminationGracePeriodSeconds ?? 0) * 1_000;
    await waitFor(session, `pod ${path} has not stopped`, isGone, graceMs);
    session.print(`pod ${path} deleted`);
  }
}

/** No VolumeSnapshot has a volume's name, so with that as its data source a claim can only bind the reserved volume. */
async function restoreLost(session: Session, restore: ClaimRestore): Promise<void> {
  const { claim, source } = restore;
  const { spec } = await read(session, claim);
  await reserveVolume(session, restore);
  // A `Lost` claim binds its own volume again without being asked.
  if (spec?.volumeName !== source.name)
    await annotate(session, claim, { [RESTORE_FROM]: source.name, [RESTORE_ID]: randomUUID() });
  const failure = 'has not begun its restore, which needs hosts of 0.7 or later';
  await waitForClaim(session, claim, failure, ({ status }) => status?.phase !== 'Lost');
}

/** A `claimRef` without a UID makes a volume available to the claim of that name, and to no other. */
async function reserveVolume(session: Session, { source }: ClaimRestore): Promise<void> {
  if (source.snapshot) return;
  await (await session.client()).patch(VOLUMES, source.name, { spec: { claimRef: { uid: null } } });
}

async function read(session: Session, claim: VolumeClaim): Promise<VolumeClaim> {
  const now: VolumeClaim = await (await session.client()).get(CLAIMS, pathOf(claim));
  const { uid = now.metadata.uid } = claim.metadata;
  if (now.metadata.uid === uid && !now.metadata.deletionTimestamp) return now;
  throw new TroupeError('SETUP', `claim ${pathOf(claim)} was deleted meanwhile; run the command again`);
}

async function annotate(session: Session, claim: VolumeClaim, annotations: Record<string, string | null>) {
  const client = await session.client();
  await client.patch(CLAIMS, pathOf(claim), { metadata: { uid: claim.metadata.uid, annotations } });
}

function waitForClaim(
  session: Session,
  claim: VolumeClaim,
  failure: string,
  isDone: (now: VolumeClaim) => boolean,
): Promise<VolumeClaim> {
  return waitFor(session, `claim ${pathOf(claim)} ${failure}`, async () => {
    const now = await read(session, claim);
    return isDone(now) ? now : undefined;
  });
}
