// Finds a claim's newest snapshot in the repositories. The VolumeSnapshots alone are not enough: after a restore of
// the cluster they lack the later snapshots, and name some that have been deleted since.
import { randomUUID } from 'node:crypto';
import type { Client } from '../../client/index.ts';
import { poll } from '../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import { LOCAL_PATH } from '../../schemas/volume/local-path.ts';
import {
  CONTENT_SECRET,
  claimTag,
  formatHandle,
  noSnapshotMessage,
  parseHandle,
  type ResticParameters,
  resticParameters,
} from '../../schemas/volume/restic.ts';
import { SNAPSHOT_API, type VolumeSnapshot } from '../../schemas/volume/snapshot.ts';
import type { SnapshotClass } from '../../schemas/volume/snapshot-class.ts';
import type { SnapshotContent } from '../../schemas/volume/snapshot-content.ts';
import type { Session } from '../session.ts';
import { pathOf } from './lost-claims.ts';

const CONTENTS = 'volumesnapshotcontents';
const LOOKUP = { delayMs: 250, withinMs: 180_000 };
/** The label of the temporary contents through which a node reads a repository. */
const LOOKUP_LABEL = 'troupe.dev/snapshot-lookup';
const NANOS_PER_MS = 1e6;

type Repository = Pick<ResticParameters, 'repository' | 'secret'>;

export interface LastSnapshot extends Repository {
  readonly handle: string;
  /** Epoch milliseconds. */
  readonly takenAt: number;
  /** The name of its VolumeSnapshot, which exists only if `isKnown`. */
  readonly name: string;
  readonly isKnown: boolean;
}

export interface SnapshotSearch {
  readonly last: LastSnapshot | undefined;
  /** False if a repository could not be read, which may have a newer snapshot. */
  readonly isComplete: boolean;
}

/** Warns of each repository that cannot be read, or has no snapshot of the claim. */
export async function findLastSnapshot(session: Session, claim: VolumeClaim): Promise<SnapshotSearch> {
  const client = await session.client();
  const known = await knownContents(client, claim);
  const found: LastSnapshot[] = [];
  let isComplete = true;
  for (const repository of await repositoriesOf(session, known)) {
    const { snapshotHandle: handle, creationTime = 0, error } = await lookUp(session, repository, claim);
    if (handle === undefined) {
      session.warn(`Warning: claim ${pathOf(claim)}: ${error?.message}`);
      const absence = noSnapshotMessage(repository.repository, claimTag(claim.metadata.uid!));
      if (!error?.message?.includes(absence)) isComplete = false;
      continue;
    }
    const own = known.find(({ status }) => status?.snapshotHandle === handle)?.spec?.volumeSnapshotRef.name;
    const name = own ?? `restic-${parseHandle(handle).selector.slice(0, 16)}`;
    found.push({
      ...repository,
      handle,
      takenAt: creationTime / NANOS_PER_MS,
      name,
      isKnown: own !== undefined,
    });
  }
  return { last: found.sort((left, right) => right.takenAt - left.takenAt)[0], isComplete };
}

/** Creates the VolumeSnapshot of a snapshot that the cluster does not know. Idempotent. */
export async function importSnapshot(
  client: Client,
  { metadata }: VolumeClaim,
  last: LastSnapshot,
): Promise<void> {
  const { namespace } = metadata;
  const { name } = last;
  const existing = await client.list('volumesnapshots', {
    namespace,
    fieldSelector: `metadata.name=${name}`,
  });
  if (existing.items.length > 0) return;
  // The content of an earlier import may remain, bound to its deleted VolumeSnapshot.
  const volumeSnapshotContentName = `${name}-${randomUUID().slice(0, 8)}`;
  await client.create(buildContent(volumeSnapshotContentName, last, last.handle, { namespace, name }));
  await client.create({
    apiVersion: SNAPSHOT_API,
    kind: 'VolumeSnapshot',
    metadata: { namespace, name },
    spec: { source: { volumeSnapshotContentName } },
  });
}

/** Deletes the temporary contents that an interrupted command has left. */
export async function removeOldLookups(session: Session): Promise<void> {
  const client = await session.client();
  for (const { metadata } of (await client.list(CONTENTS, { labelSelector: LOOKUP_LABEL })).items) {
    const ageMs = session.clock.now() - Date.parse(metadata.creationTimestamp ?? '');
    if (ageMs > LOOKUP.withinMs && !metadata.deletionTimestamp) await client.delete(CONTENTS, metadata.name);
  }
}

/** The contents of the claim's ready VolumeSnapshots. */
async function knownContents(client: Client, { metadata }: VolumeClaim): Promise<SnapshotContent[]> {
  const { items } = await client.list('volumesnapshots', { namespace: metadata.namespace });
  const names = (items as VolumeSnapshot[])
    .filter(
      (one) =>
        one.spec?.source.persistentVolumeClaimName === metadata.name && !one.metadata.deletionTimestamp,
    )
    .map(({ status }) => status?.boundVolumeSnapshotContentName);
  return ((await client.list(CONTENTS)).items as SnapshotContent[]).filter(
    (one) =>
      names.includes(one.metadata.name) && one.spec?.driver === LOCAL_PATH && one.status?.snapshotHandle,
  );
}

/** Those of the known snapshots, and of every class. */
async function repositoriesOf(
  session: Session,
  known: readonly SnapshotContent[],
): Promise<Iterable<Repository>> {
  const client = await session.client();
  const all = known.map(({ metadata: { annotations = {} }, status }): Repository => {
    const { [`${CONTENT_SECRET}-namespace`]: namespace = '', [`${CONTENT_SECRET}-name`]: name = '' } =
      annotations;
    return { repository: parseHandle(status!.snapshotHandle!).repository, secret: { namespace, name } };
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
  return new Map(all.map((one) => [one.repository, one])).values();
}

/** Resolves to the status of a temporary content that imports the claim's newest snapshot. */
async function lookUp(session: Session, repository: Repository, { metadata }: VolumeClaim) {
  const { clock, io } = session;
  const client = await session.client();
  const name = `lookup-${randomUUID()}`;
  const handle = formatHandle(repository.repository, claimTag(metadata.uid!));
  const content = buildContent(name, repository, handle, { namespace: metadata.namespace, name });
  await client.create({ ...content, metadata: { ...content.metadata, labels: { [LOOKUP_LABEL]: 'true' } } });
  const status = await poll({ clock, ...LOOKUP }, io.signal, async () => {
    const { status } = (await client.get(CONTENTS, name)) as SnapshotContent;
    return status?.readyToUse || status?.error ? status : undefined;
  }).finally(() => client.delete(CONTENTS, name));
  if (status) return status;
  throw new TroupeError('SETUP', `no node has read the repository ${repository.repository} in time`);
}

function buildContent(
  name: string,
  { secret }: Repository,
  snapshotHandle: string,
  volumeSnapshotRef: { namespace: string | undefined; name: string },
): SnapshotContent {
  const annotations = {
    [`${CONTENT_SECRET}-namespace`]: secret.namespace,
    [`${CONTENT_SECRET}-name`]: secret.name,
  };
  return {
    apiVersion: SNAPSHOT_API,
    kind: 'VolumeSnapshotContent',
    metadata: { name, annotations },
    spec: { driver: LOCAL_PATH, deletionPolicy: 'Retain', source: { snapshotHandle }, volumeSnapshotRef },
  };
}
