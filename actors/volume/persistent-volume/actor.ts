// Defines the PersistentVolume kind from its machine, events, effects and status.

import { volumeKind } from '../../../schemas/volume/persistent-volume.ts';
import { defineKind } from '../../resources/index.ts';
import { preserveClaimRef } from './admission.ts';
import { volumeEffects } from './effects.ts';
import { VolumeEvent } from './events.ts';
import { volumeMachine } from './machine.ts';
import { volumeReconciliation } from './observe.ts';
import { volumeReply, volumeStatus } from './status.ts';

export const PersistentVolume = defineKind({
  schema: volumeKind,
  machine: volumeMachine,
  events: VolumeEvent,
  ...volumeReconciliation,
  firstVersion: 2,
  effects: volumeEffects,
  status: volumeStatus,
  statusOwnership: { clientFields: ['message', 'reason'] },
  reply: volumeReply,
  admission: { operations: ['UPDATE'], mutate: preserveClaimRef },
});
