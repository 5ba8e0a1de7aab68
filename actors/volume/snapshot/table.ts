// A host's cache of VolumeSnapshots, their contents and classes. The view updates it incrementally. It can lag
// slightly, so the content's reply to a bind request is authoritative.

import { idOfKey, keyOf } from '../../../messaging/identity.ts';
import type { VolumeSnapshot } from '../../../schemas/volume/snapshot.ts';
import type { SnapshotClass } from '../../../schemas/volume/snapshot-class.ts';
import type { SnapshotContent } from '../../../schemas/volume/snapshot-content.ts';
import { type ActorRecord, type Change, isChangeOf, type View } from '../../runtime/index.ts';
import type { PendingReason } from '../claim/events.ts';
import { GroupIndex } from '../group-index.ts';
import { claimKey } from '../pod-claims.ts';
import type { ObservedContent } from './events.ts';
import type { SnapshotContext } from './machine.ts';

export const SNAPSHOT_PLURALS = [
  'volumesnapshotclasses',
  'volumesnapshotcontents',
  'volumesnapshots',
] as const;

export interface CachedSnapshot {
  readonly key: string;
  readonly object: VolumeSnapshot;
  readonly state: string;
  /** The stored reason why the snapshot is pending. */
  readonly pendingReason: PendingReason | undefined;
  /** The content's status at the snapshot's last reconcile. */
  readonly contentStatus: ObservedContent | undefined;
}

export interface CachedContent {
  readonly object: SnapshotContent;
  readonly state: string;
}

export class SnapshotTable {
  private readonly snapshots = new Map<string, CachedSnapshot>();
  private readonly contents = new Map<string, CachedContent>();
  private readonly classes = new Map<string, SnapshotClass>();
  /** Keys of snapshots, grouped by source claim. */
  private readonly bySourceClaim = new GroupIndex();
  /** Keys of pending snapshots, grouped by the content that they name. */
  private readonly byContentName = new GroupIndex();
  /** Names of contents, grouped by the key of the snapshot that they refer to. */
  private readonly contentsBySnapshot = new GroupIndex();

  constructor(view: View) {
    view.onEach(SNAPSHOT_PLURALS, (change) => this.applyChange(change));
  }

  snapshot(key: string): CachedSnapshot | undefined {
    return this.snapshots.get(key);
  }

  content(name: string): CachedContent | undefined {
    return this.contents.get(name);
  }

  snapshotClass(name: string): SnapshotClass | undefined {
    return this.classes.get(name);
  }

  allClasses(): Iterable<SnapshotClass> {
    return this.classes.values();
  }

  /** Returns the keys of a claim's snapshots. */
  snapshotsOfClaim(claim: string): Iterable<string> {
    return this.bySourceClaim.of(claim);
  }

  /** True while a driver is taking a snapshot of the claim's volume. */
  isBeingSnapshotted(claim: string): boolean {
    return [...this.bySourceClaim.of(claim)].some((key) => {
      const { state, contentStatus } = this.snapshots.get(key)!;
      const isFinished =
        contentStatus?.readyToUse ||
        contentStatus?.creationTime !== undefined ||
        contentStatus?.error !== undefined;
      return state === 'binding' || (state === 'bound' && !isFinished);
    });
  }

  snapshotsNamingContent(name: string): Iterable<string> {
    return this.byContentName.of(name);
  }

  /** Returns the names of the contents that refer to a snapshot. */
  contentsOfSnapshot(snapshot: string): Iterable<string> {
    return this.contentsBySnapshot.of(snapshot);
  }

  allKeys(): Iterable<string> {
    return this.snapshots.keys();
  }

  allPending(): string[] {
    return [...this.snapshots.values()].filter(({ state }) => state === 'pending').map(({ key }) => key);
  }

  private applyChange(change: Change): void {
    const { name } = idOfKey(change.key);
    if (isChangeOf(change, 'volumesnapshots')) this.updateSnapshot(change.key, change.now?.record);
    else if (isChangeOf(change, 'volumesnapshotcontents')) this.updateContent(name, change.now?.record);
    else if (isChangeOf(change, 'volumesnapshotclasses') && change.now)
      this.classes.set(name, change.now.record.object);
    else this.classes.delete(name);
  }

  private updateSnapshot(key: string, record: ActorRecord<VolumeSnapshot> | undefined): void {
    const object = record?.object;
    if (!record || !object) this.snapshots.delete(key);
    else {
      const { pendingReason, contentStatus } = record.actor.context as Partial<SnapshotContext>;
      this.snapshots.set(key, {
        key,
        object,
        state: String(record.actor.value),
        pendingReason,
        contentStatus,
      });
    }
    const { persistentVolumeClaimName: claim, volumeSnapshotContentName: content } =
      object?.spec?.source ?? {};
    this.bySourceClaim.put(key, claim && claimKey(object!.metadata.namespace, claim));
    this.byContentName.put(key, record?.actor.value === 'pending' ? content : undefined);
  }

  private updateContent(name: string, record: ActorRecord<SnapshotContent> | undefined): void {
    const object = record?.object;
    if (!record || !object) this.contents.delete(name);
    else this.contents.set(name, { object, state: String(record.actor.value) });
    this.contentsBySnapshot.put(name, object && snapshotKeyOf(object));
  }
}

/** Returns the key of the snapshot that a content refers to. */
export function snapshotKeyOf({ spec }: SnapshotContent): string {
  const { namespace, name } = spec!.volumeSnapshotRef;
  return snapshotKey(namespace, name);
}

export function snapshotKey(namespace: string | undefined, name: string | undefined): string {
  return keyOf({ plural: 'volumesnapshots', namespace: namespace ?? '', name: name ?? '' });
}
