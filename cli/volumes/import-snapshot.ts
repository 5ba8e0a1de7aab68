// Creates the objects through which the cluster reads a repository, or a snapshot that it does not know.
import { randomUUID } from 'node:crypto';
import { poll } from '../../messaging/retry.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { LOCAL_PATH } from '../../schemas/volume/local-path.ts';
import { CONTENT_SECRET, formatHandle, type ResticParameters } from '../../schemas/volume/restic.ts';
import { SNAPSHOT_API, type VolumeSnapshot } from '../../schemas/volume/snapshot.ts';
import type { SnapshotContent } from '../../schemas/volume/snapshot-content.ts';
import type { Session } from '../session.ts';
import { CONTENTS, find, refusal, waitFor } from './objects.ts';

const LOOKUP = { delayMs: 250, withinMs: 180_000 };
/** The label of the temporary contents through which a node reads a repository. */
const LOOKUP_LABEL = 'troupe.dev/snapshot-lookup';

export type Repository = Pick<ResticParameters, 'repository' | 'secret'>;

interface Reference {
  readonly namespace: string;
  readonly name: string;
}

interface Location extends Repository {
  readonly handle: string;
}

/** Resolves once the VolumeSnapshot is ready. Creates it if it does not exist. Idempotent. */
export async function importSnapshot(
  session: Session,
  metadata: Reference,
  location: Location,
): Promise<void> {
  const client = await session.client();
  const path = `${metadata.namespace}/${metadata.name}`;
  const read = () => find<VolumeSnapshot>(session, 'volumesnapshots', path);
  if (!(await read())) {
    const source = { volumeSnapshotContentName: await ensureContent(session, metadata, location) };
    await client.create({ apiVersion: SNAPSHOT_API, kind: 'VolumeSnapshot', metadata, spec: { source } });
  }
  let warned: string | undefined;
  const isReady = async () => {
    const now = await read();
    if (!now || now.metadata.deletionTimestamp) throw refusal(`snapshot ${path} is being deleted`);
    const { readyToUse, error, boundVolumeSnapshotContentName: content } = now.status ?? {};
    if (!readyToUse && content && error && error.message !== warned) {
      warned = error.message;
      session.warn(`Warning: snapshot ${path}: ${warned}`);
    }
    return readyToUse;
  };
  await waitFor(session, `snapshot ${path} is not ready`, isReady, LOOKUP.withinMs);
}

/** Resolves to its name. A content that is bound to a deleted VolumeSnapshot cannot be used again. */
async function ensureContent(session: Session, reference: Reference, location: Location): Promise<string> {
  const client = await session.client();
  const unbound = ((await client.list(CONTENTS)).items as SnapshotContent[]).find(({ spec }) => {
    const { namespace, name, uid } = spec!.volumeSnapshotRef;
    const isReserved = !uid && namespace === reference.namespace && name === reference.name;
    return isReserved && spec!.source.snapshotHandle === location.handle;
  });
  if (unbound) return unbound.metadata.name;
  const name = `${reference.name}-${randomUUID().slice(0, 8)}`;
  await client.create(buildContent(name, location, location.handle, reference));
  return name;
}

/** Deletes the temporary contents that an interrupted command has left. */
export async function removeOldLookups(session: Session): Promise<void> {
  const client = await session.client();
  for (const { metadata } of (await client.list(CONTENTS, { labelSelector: LOOKUP_LABEL })).items) {
    const ageMs = session.clock.now() - Date.parse(metadata.creationTimestamp ?? '');
    if (ageMs > LOOKUP.withinMs && !metadata.deletionTimestamp) await client.delete(CONTENTS, metadata.name);
  }
}

/** Resolves to a temporary content for `REPOSITORY#selector`, once it is ready or has an error. */
export async function lookUp(
  session: Session,
  source: Repository,
  selector: string,
): Promise<SnapshotContent> {
  const { clock, io } = session;
  const client = await session.client();
  const name = `lookup-${randomUUID()}`;
  const handle = formatHandle(source.repository, selector);
  const content = buildContent(name, source, handle, { namespace: source.secret.namespace, name });
  await client.create({ ...content, metadata: { ...content.metadata, labels: { [LOOKUP_LABEL]: 'true' } } });
  const answered = await poll({ clock, ...LOOKUP }, io.signal, async () => {
    const now = (await client.get(CONTENTS, name)) as SnapshotContent;
    return now.status?.readyToUse || now.status?.error ? now : undefined;
  }).finally(() => client.delete(CONTENTS, name));
  if (answered) return answered;
  throw new TroupeError('SETUP', `no node has read the repository ${source.repository} in time`);
}

function buildContent(
  name: string,
  { secret }: Repository,
  snapshotHandle: string,
  volumeSnapshotRef: Reference,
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
