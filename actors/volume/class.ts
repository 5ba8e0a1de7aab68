// The StorageClass actor. It is passive and only stores a provisioner and its parameters.
import { storageClassKind } from '../../schemas/volume/storage-class.ts';
import { passiveActor } from '../resources/index.ts';

export const StorageClass = passiveActor(storageClassKind);
