// Chooses the snapshot of a claim from a catalog. Another cluster's snapshot is chosen only if the user names it or
// its cluster. Pure.
import type { KubeObject } from '../../schemas/object.ts';
import { timestamp } from '../../schemas/time.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import { REPLACED_VOLUME } from '../../schemas/volume/local-path.ts';
import { type Catalog, type CatalogEntry, clusterOf, shortId } from './catalog.ts';
import type { LostClaim } from './lost-claims.ts';
import { pathOf, refusal } from './objects.ts';

const ID = /^[\da-f]{8,64}$/;

export interface Choice {
  readonly snapshot: CatalogEntry | undefined;
  /** Why a better snapshot may exist. */
  readonly doubt?: string;
}

function listCommand({ metadata }: VolumeClaim): string {
  return `"troupe volume snapshots ${metadata.name} -n ${metadata.namespace}"`;
}

/** `wanted` is the name of a VolumeSnapshot, also of a deleted one, or the start of restic's ID. */
export function chooseByName({ snapshots }: Catalog, claim: VolumeClaim, wanted: string): Choice {
  const snapshot = snapshots.find(({ objects }) => objects.includes(wanted));
  if (snapshot) return { snapshot };
  const matches = snapshots.filter(
    ({ id, name, isOwn }) => (ID.test(wanted) && id.startsWith(wanted)) || (isOwn && name === wanted),
  );
  const ids = [...new Set(matches.map(({ id }) => id))];
  if (ids.length === 1) return { snapshot: matches[0] };
  throw refusal(
    ids.length === 0
      ? `claim ${pathOf(claim)} has no readable snapshot "${wanted}": take an ID from ${listCommand(claim)}`
      : `"${wanted}" names several snapshots: pass one of the IDs ${ids.map(shortId).join(', ')}`,
  );
}

/** The newest snapshot up to `untilMs`, of this cluster unless `cluster` names another. */
export function chooseByTime(
  catalog: Catalog,
  claim: VolumeClaim,
  untilMs: number,
  cluster?: string,
): Choice {
  if (!claim.metadata.uid && catalog.snapshots.length + catalog.gaps.length === 0)
    throw refusal(
      `claim ${pathOf(claim)} has no snapshot and does not exist: see "troupe volume snapshots" for all claims`,
    );
  const earlier = catalog.snapshots.filter(({ takenAt }) => takenAt <= untilMs);
  const isWanted = (one: CatalogEntry) =>
    cluster === undefined
      ? one.isOwn || hasUid(one, claim)
      : [clusterOf(one), one.cluster?.name].includes(cluster);
  const snapshot = earlier.find(isWanted);
  if (earlier.length === 0)
    throw refusal(
      `claim ${pathOf(claim)} has no snapshot up to ${timestamp(untilMs)}: see ${listCommand(claim)}`,
    );
  const isAmbiguous =
    cluster === undefined
      ? earlier.find((one) => isWanted(one) || !one.cluster) !== snapshot
      : new Set(catalog.snapshots.filter(isWanted).map(clusterOf)).size > 1;
  if (snapshot && !isAmbiguous) return withDoubt(catalog, claim, snapshot, untilMs);
  const clusters = [...new Set(earlier.map(clusterOf))].join(', ');
  throw refusal(
    `the cluster is ambiguous: claim ${pathOf(claim)} has snapshots of ${clusters}. ` +
      `Pass one as --from-cluster, or pass --snapshot with an ID from ${listCommand(claim)}`,
  );
}

/** The snapshot that is closest to the data of the lost volume. */
export function chooseLast(catalog: Catalog, { claim, volume }: LostClaim): Choice {
  const all = catalog.snapshots.filter((one) => hasUid(one, claim));
  // A cluster that has recorded a snapshot knows of every earlier restore. So if the newest is of another volume,
  // the claim has left that volume since.
  const isCurrent = (one: CatalogEntry) => one.volume === volume.metadata.name;
  const newest = (all[0]?.isRecorded && all[0].volume && all.find(isCurrent)) || all[0];
  const isRestored = claim.metadata.annotations?.[REPLACED_VOLUME] !== undefined;
  const origin = catalog.snapshots.find(({ objects }) =>
    objects.includes(claim.spec?.dataSource?.name ?? ''),
  );
  // Until a restored volume has a snapshot, the newest has the data that the user has rolled back.
  const isUnsaved = isRestored && (newest?.takenAt ?? 0) < createdAt(volume);
  return withDoubt(catalog, claim, (isUnsaved && origin) || newest, Number.POSITIVE_INFINITY);
}

/** A restored cluster can have a claim that was created again after its backup, with newer data or with none. */
export function successorWarning({ snapshots }: Catalog, claim: VolumeClaim): string | undefined {
  const newest = snapshots.find((one) => one.isOwn || hasUid(one, claim));
  if (!newest || hasUid(newest, claim) || newest.takenAt < createdAt(claim) + 1_000) return undefined;
  const { name, namespace } = claim.metadata;
  return (
    `a later claim ${pathOf(claim)} has a snapshot of ${timestamp(newest.takenAt)}, which may be empty: ` +
    `to take it, run "troupe volume restore ${name} -n ${namespace} --snapshot ${shortId(newest.id)}"`
  );
}

const createdAt = ({ metadata }: KubeObject) => Date.parse(metadata.creationTimestamp ?? '');

function hasUid({ claim }: CatalogEntry, { metadata: { uid } }: VolumeClaim): boolean {
  return uid !== undefined && claim?.uid === uid;
}

function withDoubt(
  { gaps: [gap], missing }: Catalog,
  claim: VolumeClaim,
  snapshot: CatalogEntry | undefined,
  untilMs: number,
): Choice {
  if (!snapshot) return { snapshot };
  const newer = missing.find(({ takenAt }) => takenAt > snapshot.takenAt && takenAt <= untilMs);
  if (newer)
    return { snapshot, doubt: `the newer snapshot ${newer.name} of ${pathOf(claim)} cannot be read` };
  return { snapshot, doubt: gap && `${gap} may have a newer snapshot of ${pathOf(claim)}` };
}
