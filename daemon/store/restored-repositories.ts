// A cluster that is restored into an empty store may be a trial beside its original. Both have the same claim UIDs and
// snapshots, so the restored one must not write to their repositories until the user says so. A restore
// over a store likewise keeps what stops its deletions. Pure.
import { encodeRecord } from '../../actors/runtime/index.ts';
import { repositoryOf } from '../../actors/volume/repository/health.ts';
import type { ContentContext } from '../../actors/volume/snapshot-content/machine.ts';
import { timestamp } from '../../schemas/time.ts';
import { LOCAL_PATH } from '../../schemas/volume/local-path.ts';
import { isSameRepository, READ_ONLY, repositoryKey, TWO_WRITERS } from '../../schemas/volume/restic.ts';
import type { SnapshotClass } from '../../schemas/volume/snapshot-class.ts';
import type { SnapshotContent } from '../../schemas/volume/snapshot-content.ts';
import type { Backup } from './backup-file.ts';
import { recordOf } from './publications.ts';
import { savedObjects } from './saved-objects.ts';

type Records = Pick<Backup, 'records'>;

const localClasses = (stored: Records): SnapshotClass[] =>
  savedObjects<SnapshotClass>(stored, 'volumesnapshotclasses').filter(({ driver }) => driver === LOCAL_PATH);
const hasTwoWriters = ({ metadata }: SnapshotClass): boolean =>
  metadata.annotations?.[TWO_WRITERS] !== undefined;

/** True if a restore has made the repositories read-only, and the user has allowed none since. */
export function hasReadOnlyRepositories(backup: Backup): boolean {
  const classes = localClasses(backup);
  return (
    classes.length > 0 && classes.every(({ metadata }) => metadata.annotations?.[READ_ONLY] === 'restored')
  );
}

/** Returns the same backup if it has no VolumeSnapshotClass of the built-in provisioner. */
export const withReadOnlyRepositories = (backup: Backup): Backup =>
  withAnnotation(backup, READ_ONLY, () => 'restored');

/** A node reports a twin only once, so what `current` knows of one must outlast a restore. */
export function withTwoWritersOf(current: Records, backup: Backup, nowMs: number): Backup {
  const marked = localClasses(current).filter(hasTwoWriters);
  const held = [...marked.map(({ parameters }) => parameters?.repository), ...unmarkedTwins(current)];
  const isAmong = (all: (string | undefined)[], repository: string | undefined) =>
    all.some((one) => isSameRepository(one, repository));
  const named = localClasses(backup).map(({ parameters }) => parameters?.repository);
  const unnamed = held.filter((repository) => !isAmong(named, repository));
  const annotated = withAnnotation(backup, TWO_WRITERS, (one) =>
    isAmong(held, one.parameters?.repository) && !hasTwoWriters(one) ? timestamp(nowMs) : undefined,
  );
  if (unnamed.length === 0) return annotated;
  // Without a class, only the contents can remember it.
  const records = annotated.records.map((stored) => {
    const record = stored.key.startsWith('volumesnapshotcontents.') ? recordOf(stored) : undefined;
    if (!record || !isAmong(unnamed, repositoryOf(record.object as SnapshotContent))) return stored;
    const context = { twinClasses: [], ...(record.actor.context as Partial<ContentContext>) };
    return { ...stored, value: encodeRecord({ ...record, actor: { ...record.actor, context } }) };
  });
  return { ...annotated, records };
}

/** The repositories whose contents remember two writers, while no class says so. */
export function unmarkedTwins(stored: Records): string[] {
  const classes = localClasses(stored);
  const repositories = stored.records.flatMap((one) => {
    const record = one.key.startsWith('volumesnapshotcontents.') ? recordOf(one) : undefined;
    const { twinClasses } = (record?.actor.context ?? {}) as Partial<ContentContext>;
    if (!twinClasses || record!.actor.value === 'gone') return [];
    const repository = repositoryOf(record!.object as SnapshotContent);
    const isInClass = classes
      .filter(({ parameters }) => isSameRepository(parameters?.repository, repository))
      .some((known) => hasTwoWriters(known) || twinClasses.includes(known.metadata.uid!));
    return isInClass || repository === undefined ? [] : repositoryKey(repository);
  });
  return [...new Set(repositories)];
}

function withAnnotation(
  backup: Backup,
  name: string,
  valueFor: (one: SnapshotClass) => string | undefined,
): Backup {
  const records = backup.records.map((stored) => {
    const record = stored.key.startsWith('volumesnapshotclasses.') ? recordOf(stored) : undefined;
    const one = record?.object as SnapshotClass | undefined;
    const value = one?.driver === LOCAL_PATH ? valueFor(one) : undefined;
    if (!record || value === undefined) return stored;
    const { metadata } = record.object;
    const annotations = { ...metadata.annotations, [name]: value };
    const object = { ...record.object, metadata: { ...metadata, annotations } };
    return { ...stored, value: encodeRecord({ ...record, object }) };
  });
  return records.every((one, at) => one === backup.records[at]) ? backup : { ...backup, records };
}
