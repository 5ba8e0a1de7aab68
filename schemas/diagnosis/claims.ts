// What is wrong with a PersistentVolumeClaim or a PersistentVolume. Pure.
import { nameHint } from '../k3s-hints.ts';
import type { Kinds } from '../kind-types.ts';
import { REPLACED_VOLUME } from '../volume/local-path.ts';
import {
  ageOf,
  type ClusterObjects,
  EVENT_KEPT_MS,
  eventAbout,
  failure,
  lookUp,
  type Rule,
  waiting,
} from './cause.ts';
import { lostVolume } from './lost-volume.ts';

/** A claim records once why it is pending, so it can outlast that Event. */
export const claimRule: Rule<Kinds['persistentvolumeclaims']> = (object, objects) => {
  const [phase, name] = [object.status?.phase, object.spec?.storageClassName];
  const lost = phase === 'Pending' ? undefined : lostVolume(object, objects);
  if (lost || phase === 'Bound') return lost;
  if (phase === 'Lost') return failure('ClaimLost', 'its volume no longer exists');
  if (name && lookUp('StorageClass', '', name, objects).isMissing)
    return failure(
      'StorageClassNotFound',
      `StorageClass "${name}" does not exist${nameHint('StorageClass', name)}`,
      'spec.storageClassName',
    );
  const event = eventAbout(object, ['ProvisioningFailed', 'FailedBinding', 'VolumeMismatch'], objects);
  if (event) return failure(event.reason!, event.message);
  return ageOf(object.metadata.creationTimestamp, objects) >= EVENT_KEPT_MS && !mayWait(object, objects)
    ? failure('FailedBinding', 'no volume has been bound to it for more than an hour')
    : waiting('Pending', 'it is not bound yet');
};

/** True if the claim is being restored, or may be bound only for its first pod. */
function mayWait({ metadata, spec }: Kinds['persistentvolumeclaims'], objects: ClusterObjects): boolean {
  if (metadata.annotations?.[REPLACED_VOLUME]) return true;
  const { volumeName, storageClassName: name, selector, volumeMode } = spec ?? {};
  if (volumeName || name === '') return false;
  if (name === undefined) return !selector && volumeMode !== 'Block';
  const found = lookUp('StorageClass', '', name, objects).object as Kinds['storageclasses'] | undefined;
  return !found || found.volumeBindingMode === 'WaitForFirstConsumer';
}

export const volumeRule: Rule<Kinds['persistentvolumes']> = ({ status }) =>
  status?.phase === 'Failed' ? failure('VolumeFailed', status.message) : undefined;
