// The actors of StorageClasses and VolumeSnapshotClasses: they exist, and say who makes volumes or snapshots and how.
import { snapshotClassKind } from '../../schemas/volume/snapshot-class.ts';
import { storageClassKind } from '../../schemas/volume/storage-class.ts';
import { passiveActor } from '../kernel/registry/passive.ts';

export const StorageClass = passiveActor(storageClassKind);
export const VolumeSnapshotClass = passiveActor(snapshotClassKind);
