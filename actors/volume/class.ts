// The StorageClass and VolumeSnapshotClass actors. They are passive and only store a driver and its parameters.
import { snapshotClassKind } from '../../schemas/volume/snapshot-class.ts';
import { storageClassKind } from '../../schemas/volume/storage-class.ts';
import { passiveActor } from '../resources/index.ts';

export const StorageClass = passiveActor(storageClassKind);
export const VolumeSnapshotClass = passiveActor(snapshotClassKind);
