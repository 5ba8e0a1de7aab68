// Lists the snapshots in the cluster's repositories, each with its objects. The objects alone are not enough: they go
// with their namespace, and those of a restored cluster lack the later snapshots and name some that no longer exist.
import { hasCode } from '../../schemas/errors.ts';
import type { Moment } from '../../schemas/jetstream/positions.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import { LOCAL_PATH } from '../../schemas/volume/local-path.ts';
import { CONTENT_SECRET, parseHandle, resticParameters } from '../../schemas/volume/restic.ts';
import type { VolumeSnapshot } from '../../schemas/volume/snapshot.ts';
import type { SnapshotClass } from '../../schemas/volume/snapshot-class.ts';
import type { SnapshotContent } from '../../schemas/volume/snapshot-content.ts';
import type { Session } from '../session.ts';
import type { Repository } from './import-snapshot.ts';
import { CONTENTS, pathOf } from './objects.ts';
import { type ListedSnapshot, listRepository } from './repository-listing.ts';

const NANOS_PER_MS = 1e6;

export interface CatalogEntry extends ListedSnapshot, Repository {
  /** True if this cluster is known to have taken it. */
  readonly isOwn: boolean;
  /** True if the cluster has the content with which it was taken. */
  readonly isRecorded: boolean;
  /** The names of its VolumeSnapshots in the namespace of its claim. */
  readonly objects: readonly string[];
  /** The name of a VolumeSnapshotContent. */
  readonly content: string | undefined;
}

export interface Catalog {
  /** Newest first. */
  readonly snapshots: CatalogEntry[];
  /** What may hide further snapshots, each as the subject of a sentence. */
  readonly gaps: string[];
  /** The claim's ready VolumeSnapshots that no repository has listed. */
  readonly missing: { readonly name: string; readonly takenAt: number }[];
}

interface Known {
  readonly handle: string;
  readonly content: SnapshotContent;
  readonly object: VolumeSnapshot | undefined;
}

export const shortId = (id: string): string => id.slice(0, 8);

/** The name of its VolumeSnapshot, or of the one that a restore creates. */
export const objectNameOf = ({ objects, id }: CatalogEntry): string =>
  objects[0] ?? `restic-${id.slice(0, 16)}`;

/** The positions in another cluster's snapshot are those of its own streams. */
export function momentOf({ takenAt, positions, isOwn }: CatalogEntry): Moment {
  return { at: takenAt, positions: isOwn ? positions : undefined };
}

/** Clusters often have the same name, so the start of the UID follows it. */
export function clusterOf({ cluster }: ListedSnapshot): string {
  return cluster ? `${cluster.name}/${shortId(cluster.uid)}` : '<unknown>';
}

/** With a claim, it lists the snapshots of all claims that have had its name. Warns of all that cannot be read. */
export async function readCatalog(session: Session, claim?: VolumeClaim): Promise<Catalog> {
  const known = await knownSnapshots(session);
  const relevant = claim ? known.filter((one) => isSnapshotOf(one, claim)) : known;
  const warn = (text: string) => session.warn(`Warning: ${claim ? `claim ${pathOf(claim)}: ` : ''}${text}`);
  const catalog: Catalog = { snapshots: [], gaps: [], missing: [] };
  for (const repository of await repositoriesOf(session, relevant)) {
    try {
      const { snapshots, unreadable, damage, clusterUid } = await listRepository(
        session,
        repository,
        claim?.metadata,
      );
      if (damage) warn(damage);
      for (const one of snapshots)
        catalog.snapshots.push(entryOf({ ...one, ...repository }, known, clusterUid));
      if (unreadable.length === 0) continue;
      warn(
        `these snapshots in ${repository.repository} cannot be read: ${unreadable.map(shortId).join(', ')}`,
      );
      catalog.gaps.push('a snapshot file that cannot be read');
    } catch (error) {
      if (session.io.signal.aborted) throw session.interrupted();
      if (!hasCode(error, 'SETUP', 'UNSUPPORTED')) throw error;
      warn(error.message);
      catalog.gaps.push('a repository that cannot be read');
    }
  }
  // Two addresses of one repository list the same IDs, and the entry with objects comes first.
  catalog.snapshots.sort(
    (left, right) => right.takenAt - left.takenAt || right.objects.length - left.objects.length,
  );
  const listed = new Set(catalog.snapshots.map(({ handle }) => handle));
  for (const { handle, object, content } of relevant) {
    const takenAt = Math.round((content.status?.creationTime ?? 0) / NANOS_PER_MS);
    if (object && !listed.has(handle)) catalog.missing.push({ name: object.metadata.name, takenAt });
  }
  return catalog;
}

function entryOf(
  listed: ListedSnapshot & Repository,
  known: readonly Known[],
  clusterUid: string,
): CatalogEntry {
  const same = known.filter(({ handle }) => handle === listed.handle);
  const original = same.find(({ content }) => content.spec?.source.volumeHandle);
  const objects = same.flatMap(({ object }) =>
    object && object.metadata.namespace === listed.claim?.namespace ? object.metadata.name : [],
  );
  const isRecorded = original !== undefined;
  const isOwn = isRecorded || listed.cluster?.uid === clusterUid;
  return { ...listed, isOwn, isRecorded, objects, content: (original ?? same[0])?.content.metadata.name };
}

function isSnapshotOf({ object }: Known, { metadata: { namespace, name } }: VolumeClaim): boolean {
  return object?.metadata.namespace === namespace && object?.spec?.source.persistentVolumeClaimName === name;
}

async function knownSnapshots(session: Session): Promise<Known[]> {
  const client = await session.client();
  const objects = ((await client.list('volumesnapshots')).items as VolumeSnapshot[]).filter(
    ({ metadata, status }) => status?.readyToUse && !metadata.deletionTimestamp,
  );
  const byContent = new Map(objects.map((one) => [one.status?.boundVolumeSnapshotContentName, one]));
  return ((await client.list(CONTENTS)).items as SnapshotContent[]).flatMap((content) => {
    const { metadata, spec, status } = content;
    const handle = spec?.driver === LOCAL_PATH && spec.volumeSnapshotRef.uid && status?.snapshotHandle;
    return handle ? { handle, content, object: byContent.get(metadata.name) } : [];
  });
}

/** Those of the VolumeSnapshots, and of every class. */
async function repositoriesOf(session: Session, known: readonly Known[]): Promise<Iterable<Repository>> {
  const client = await session.client();
  const all = known.flatMap(({ handle, content, object }): Repository[] => {
    const { [`${CONTENT_SECRET}-namespace`]: namespace = '', [`${CONTENT_SECRET}-name`]: name = '' } =
      content.metadata.annotations ?? {};
    return object ? [{ repository: parseHandle(handle).repository, secret: { namespace, name } }] : [];
  });
  const classes = (await client.list('volumesnapshotclasses')).items as SnapshotClass[];
  for (const { metadata, driver, parameters = {} } of classes) {
    try {
      if (driver === LOCAL_PATH) all.push(resticParameters(parameters));
    } catch (error) {
      if (!hasCode(error, 'INVALID')) throw error;
      session.warn(`Warning: VolumeSnapshotClass ${metadata.name}: ${error.message}`);
    }
  }
  if (all.length === 0) session.warn(`Warning: no VolumeSnapshotClass of ${LOCAL_PATH} names a repository`);
  return new Map(all.map((one) => [one.repository, one])).values();
}
