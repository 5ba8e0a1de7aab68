// Computes the next event for a VolumeSnapshot or its content from a host's view of claims, volumes and classes,
// following Kubernetes' rules and messages. Pure.
import { TroupeError } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/same-json.ts';
import type { VolumeSpec } from '../../../schemas/volume/persistent-volume.ts';
import { isDefaultSnapshotClass, type SnapshotClass } from '../../../schemas/volume/snapshot-class.ts';
import type { Waits } from '../claim/events.ts';
import { isEnding } from '../finalizers.ts';
import type { ContentEvent } from '../snapshot-content/events.ts';
import { refusalFor } from '../snapshot-content/machine.ts';
import type { StorageTable } from '../table.ts';
import { claimKey } from '../uses.ts';
import type { SnapshotEvent, SnapshotOrder } from './events.ts';
import { contentFor, contentNameFor, seenIn } from './object.ts';
import { type KnownContent, type KnownSnapshot, snapshotKeyOf } from './table.ts';

type Told = Omit<Extract<SnapshotEvent, { type: `snapshot.${string}` }>, 'at'>;

const wait = (reason: string, message: string): Waits => ({ type: 'Warning', reason, message });
const MISSING = 'VolumeSnapshotContent is missing';

/** Returns the event to send to the snapshot, or undefined if there is nothing to do. */
export function nextForSnapshot(snapshot: KnownSnapshot, table: StorageTable): Told | undefined {
  switch (snapshot.state) {
    case 'pending':
      return toldOf(snapshot, forPending(snapshot, table));
    case 'bound':
      return seenBy(snapshot, table);
    case 'terminating':
      return toldOf(snapshot, forTerminating(snapshot, table));
    default:
      return undefined;
  }
}

function toldOf({ waits }: KnownSnapshot, next: Told | Waits | undefined): Told | undefined {
  if (!next || !('reason' in next)) return next;
  return sameJson(waits, next) ? undefined : ({ type: 'snapshot.waits', waits: next } as Told);
}

function forPending(snapshot: KnownSnapshot, table: StorageTable): Told | Waits {
  const { source, volumeSnapshotClassName: className } = snapshot.object.spec!;
  const { persistentVolumeClaimName: claimName, volumeSnapshotContentName: contentName } = source;
  if (contentName) return named(snapshot, contentName, table);
  const { namespace, name } = snapshot.object.metadata;
  const cannot = (why: string) =>
    wait('SnapshotContentCreationFailed', `Failed to create snapshot content with error ${why}`);
  const volume = volumeOf(claimKey(namespace, claimName), claimName!, table);
  if (typeof volume === 'string') return cannot(volume);
  const { csi, volumeMode = 'Filesystem', nodeAffinity } = volume;
  if (!csi) return cannot(`snapshotting non-CSI volumes is not supported, snapshot:${namespace}/${name}`);
  if (className === undefined) return classed(csi.driver, table);
  const found = table.snapshots.snapshotClass(className);
  if (!found) {
    const why = `volumesnapshotclass.snapshot.storage.k8s.io "${className}" not found`;
    return wait('GetSnapshotClassFailed', `Failed to get snapshot class with error ${why}`);
  }
  const { driver, deletionPolicy, parameters = {} } = found;
  if (driver !== csi.driver) {
    return cannot(
      `VolumeSnapshotClass ${className} is for driver ${driver}, but the volume uses ${csi.driver}`,
    );
  }
  const required = nodeAffinity?.required;
  const node = required && table.makerFor(driver, '', required);
  if (required && !node) return cannot(`no ready node with access to the volume runs ${driver}`);
  const { volumeHandle } = csi;
  const order = { driver, volumeHandle, volumeMode, className, deletionPolicy, parameters };
  return ordered(snapshot, { ...order, ...(node && { node }) }, cannot);
}

/** Validates the class's Secret reference before the snapshot is started. */
function ordered(
  { object }: KnownSnapshot,
  order: SnapshotOrder,
  cannot: (why: string) => Waits,
): Told | Waits {
  try {
    contentFor(object, order);
    return { type: 'snapshot.take', order } as Told;
  } catch (error) {
    if (error instanceof TroupeError) return cannot(error.message);
    throw error;
  }
}

/** Returns the claim's volume, or a message that explains why no snapshot of it can be taken. */
function volumeOf(key: string, name: string, table: StorageTable): VolumeSpec | string {
  const claim = table.claim(key)?.object;
  if (!claim)
    return `failed to retrieve PVC ${name} from the lister: persistentvolumeclaim "${name}" not found`;
  if (isEnding(claim)) return `cannot take a snapshot of PVC ${name}: it is being deleted`;
  const volume = table.volume(claim.spec?.volumeName ?? '')?.object.spec;
  if (claim.status?.phase === 'Bound' && volume) return volume;
  return `the PVC ${name} is not yet bound to a PV, will not attempt to take a snapshot`;
}

function classed(driver: string, table: StorageTable): Told | Waits {
  const isUsual = (one: SnapshotClass) => one.driver === driver && isDefaultSnapshotClass(one);
  const [usual, ...others] = [...table.snapshots.allClasses()].filter(isUsual);
  if (usual && others.length === 0) return { type: 'snapshot.classed', name: usual.metadata.name } as Told;
  const why = usual
    ? `${others.length + 1} default snapshot classes were found`
    : 'cannot find default snapshot class';
  return wait('SetDefaultSnapshotClassFailed', `Failed to set default snapshot class with error ${why}`);
}

/** Handles a snapshot that names a pre-provisioned content. */
function named({ object }: KnownSnapshot, content: string, table: StorageTable): Told | Waits {
  const found = table.snapshots.content(content)?.object;
  if (!found) return wait('SnapshotContentMissing', MISSING);
  if (!found.spec!.source.snapshotHandle) {
    const why = 'is dynamically provisioned while expecting a pre-provisioned one';
    return wait('SnapshotContentMismatch', `VolumeSnapshotContent ${why}`);
  }
  const { namespace = '', name, uid = '' } = object.metadata;
  const claim = { type: 'content.claim', at: 0, snapshot: { namespace, name, uid } } as const;
  const refusal = refusalFor(found, claim);
  return refusal ? wait('SnapshotContentMisbound', refusal) : ({ type: 'snapshot.match', content } as Told);
}

function contentOf({ object }: KnownSnapshot, table: StorageTable): KnownContent | undefined {
  const name = object.spec!.source.volumeSnapshotContentName ?? contentNameFor(object);
  const content = table.snapshots.content(name);
  return content?.object.spec?.volumeSnapshotRef.uid === object.metadata.uid ? content : undefined;
}

function seenBy(snapshot: KnownSnapshot, table: StorageTable): Told | undefined {
  const content = contentOf(snapshot, table)?.object;
  const seen = content ? seenIn(content) : { error: { message: MISSING, time: '' } };
  return sameJson(snapshot.seen, seen) ? undefined : ({ type: 'snapshot.seen', seen } as Told);
}

function forTerminating(snapshot: KnownSnapshot, table: StorageTable): Told | Waits | undefined {
  if (table.isSource(snapshot.key)) {
    return wait('SnapshotDeletePending', 'Snapshot is being used to restore a PVC');
  }
  const content = contentOf(snapshot, table)?.object;
  const isGoing = content?.spec?.deletionPolicy === 'Delete' && isEnding(content);
  return isGoing ? undefined : { type: 'snapshot.look' };
}

/** Returns the event to send to the content, or undefined if there is nothing to do. */
export function nextForContent(
  { object, state }: KnownContent,
  table: StorageTable,
): Omit<Extract<ContentEvent, { type: 'content.look' }>, 'at'> | undefined {
  const { volumeSnapshotRef, deletionPolicy } = object.spec!;
  if ((state !== 'ready' && state !== 'preparing') || !volumeSnapshotRef.uid) return undefined;
  const snapshot = table.snapshots.snapshot(snapshotKeyOf(object))?.object;
  const isThere = snapshot?.metadata.uid === volumeSnapshotRef.uid;
  const isOver = isEnding(object) ? !isThere || isEnding(snapshot) : !isThere && deletionPolicy === 'Delete';
  return isOver ? { type: 'content.look' } : undefined;
}
