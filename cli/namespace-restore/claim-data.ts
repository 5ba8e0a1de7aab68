// Finds the data for a claim of a backup: its retained volume, or else its last snapshot. A claim that has neither gets
// a data source that does not exist. It then stays `Pending`, so no controller can create an empty claim in its place.
import type { Moment } from '../../schemas/jetstream/positions.ts';
import type { Node } from '../../schemas/node.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { timestamp } from '../../schemas/time.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import { homeOf, RELEASED_FOR_RESTORE, REPLACED_VOLUME } from '../../schemas/volume/local-path.ts';
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import { SNAPSHOT_GROUP, type VolumeSnapshot } from '../../schemas/volume/snapshot.ts';
import type { SnapshotContent } from '../../schemas/volume/snapshot-content.ts';
import type { Session } from '../session.ts';
import { type CatalogEntry, momentOf, objectNameOf, readCatalog, shortId } from '../volumes/catalog.ts';
import { successorWarning } from '../volumes/choice.ts';
import { importSnapshot } from '../volumes/import-snapshot.ts';
import { CONTENTS, find, isVolumeOf, VOLUMES } from '../volumes/objects.ts';
import { CHOSEN_SOURCE } from '../volumes/plan.ts';
import type { SavedNamespace } from './saved-namespace.ts';

/** The annotation with the UID of the first claim whose data a restored claim continues. Its snapshots have it too. */
const ORIGINAL_CLAIM = 'troupe.dev/original-claim';
const PLACEHOLDER = 'missing-snapshot-';

export interface ClaimData {
  /** Says where the data is from, or why there is none. */
  readonly note: string;
  readonly isMissing?: true;
  readonly warning?: string;
  /** Set if the data can lack what was written to the claim. */
  readonly moment?: Moment;
  /** A merge patch for the claim's manifest. */
  readonly patch: object;
  /** Makes the data available to the claim. Idempotent. */
  readonly prepare?: () => Promise<unknown>;
}

/** The name of the VolumeSnapshot that the claim waits for, if an earlier run has found no data for it. */
export async function awaitedSnapshot(
  session: Session,
  { metadata, spec }: VolumeClaim,
): Promise<string | undefined> {
  const name = spec?.dataSource?.name;
  if (spec?.volumeName || !name?.startsWith(PLACEHOLDER)) return undefined;
  return (await find(session, 'volumesnapshots', `${metadata.namespace}/${name}`)) ? undefined : name;
}

/** `claim` is that of the backup, and `awaited` the result of {@link awaitedSnapshot}. */
export async function findClaimData(
  session: Session,
  backup: SavedNamespace,
  claim: VolumeClaim,
  awaited?: string,
): Promise<ClaimData> {
  const client = await session.client();
  const { namespace = '' } = claim.metadata;
  const volumes = (await client.list(VOLUMES)).items as PersistentVolume[];
  const nodes = (await client.list('nodes')).items as Node[];
  const retained = volumes.find((one) => isRetainedFor(one, claim) && !homeOf(one, nodes)?.loss);
  if (retained) {
    const { name } = retained.metadata;
    const claimRef = { namespace, name: claim.metadata.name, uid: null };
    const prepare = () => client.patch(VOLUMES, name, { spec: { claimRef } });
    const source = `its retained volume ${name}`;
    const warning = newerDataWarning(claim, source);
    return { note: `with ${source}`, warning, patch: { spec: { volumeName: name } }, prepare };
  }
  const missing = (note: string) => missingData(claim, note);
  const catalog = await readCatalog(session, claim);
  const warning = successorWarning(catalog, claim);
  if (warning && !isSnapshotOf(catalog.snapshots[0]!, claim)) session.warn(`Warning: ${warning}`);
  if (catalog.gaps[0]) return missing(`${catalog.gaps[0]} may have its last snapshot`);
  const snapshot = lastSnapshot(catalog.snapshots, claim, volumes, backup);
  const { volumeName, dataSource, storageClassName } = claim.spec ?? {};
  if (!snapshot && !volumeName && !dataSource) return { note: 'it had no volume yet', patch: {} };
  if (!snapshot) return missing('it has no snapshot and no retained volume');
  if (storageClassName && !(await find(session, 'storageclasses', storageClassName)))
    return missing(`its StorageClass "${storageClassName}" does not exist`);
  const name = awaited ?? objectNameOf(snapshot);
  const source = `snapshot ${shortId(snapshot.id)} of ${timestamp(snapshot.takenAt)}`;
  return {
    note: `from ${source}`,
    warning: backup.isOlderThan(snapshot) ? newerDataWarning(claim, source) : undefined,
    moment: momentOf(snapshot),
    patch: from(name, claim),
    prepare: () => importSnapshot(session, { namespace, name }, snapshot),
  };
}

export const missingData = (claim: VolumeClaim, note: string): ClaimData => ({
  note,
  isMissing: true,
  patch: from(PLACEHOLDER + claim.metadata.uid, claim),
});

const newerDataWarning = ({ metadata }: VolumeClaim, source: string): string =>
  `claim ${metadata.name} gets ${source}, which is newer than the backup. ` +
  'If a password in its data has changed since the backup, update the restored Secret';

const originalOf = ({ metadata }: VolumeClaim) => metadata.annotations?.[ORIGINAL_CLAIM] ?? metadata.uid;

/** Includes the snapshots of the claims that this cluster has restored from it. */
function isSnapshotOf({ claim: taken, manifest, isOwn }: CatalogEntry, claim: VolumeClaim): boolean {
  return (
    taken?.uid === claim.metadata.uid ||
    (isOwn && manifest?.metadata.annotations?.[ORIGINAL_CLAIM] === originalOf(claim))
  );
}

function from(snapshot: string, claim: VolumeClaim): object {
  const dataSource = { apiGroup: SNAPSHOT_GROUP, kind: 'VolumeSnapshot', name: snapshot };
  return {
    metadata: { annotations: { [REPLACED_VOLUME]: '', [ORIGINAL_CLAIM]: originalOf(claim) } },
    spec: { volumeName: null, dataSourceRef: null, dataSource },
  };
}

/** A volume that a rollback has replaced does not count. */
function isRetainedFor(volume: PersistentVolume, claim: VolumeClaim): boolean {
  const { metadata, spec } = volume;
  if (metadata.deletionTimestamp || spec?.persistentVolumeReclaimPolicy !== 'Retain') return false;
  const isNamed = metadata.name === claim.spec?.volumeName;
  if (!spec.claimRef) return isNamed;
  const { uid } = spec.claimRef;
  return (
    isVolumeOf(volume, claim) &&
    uid !== RELEASED_FOR_RESTORE &&
    (isNamed || !uid || uid === claim.metadata.uid)
  );
}

const createdAt = (object: KubeObject | undefined) => Date.parse(object?.metadata.creationTimestamp ?? '');

/** Until a claim has a snapshot after a rollback, its newest one has the data that the user has rejected. */
function lastSnapshot(
  snapshots: readonly CatalogEntry[],
  claim: VolumeClaim,
  volumes: readonly PersistentVolume[],
  backup: SavedNamespace,
): CatalogEntry | undefined {
  const { metadata, spec } = claim;
  const newest = snapshots.find((one) => isSnapshotOf(one, claim));
  const replaced = volumes
    .filter((one) => one.spec?.claimRef?.uid === RELEASED_FOR_RESTORE && isVolumeOf(one, claim))
    .sort((left, right) => createdAt(right) - createdAt(left));
  if (replaced.some((one) => one.metadata.name === newest?.volume)) {
    const source = replaced[0]!.metadata.annotations?.[CHOSEN_SOURCE];
    const chosen = snapshots.find(
      ({ id, volume }) => source === `snapshot/${id}` || source === `volume/${volume}`,
    );
    if (chosen) return chosen;
  }
  const isOfEarlierVolume = newest && newest.takenAt < createdAt(backup.find(VOLUMES, spec?.volumeName));
  if (newest && !isOfEarlierVolume) return newest;
  const origin = backup.find<VolumeSnapshot>('volumesnapshots', spec?.dataSource?.name, metadata.namespace);
  const content = backup.find<SnapshotContent>(CONTENTS, origin?.status?.boundVolumeSnapshotContentName);
  return snapshots.find(({ handle }) => handle === content?.status?.snapshotHandle) ?? newest;
}
