// Defines the PersistentVolumeClaim kind from its machine, events, effects and status.

import { claimKind } from '../../../schemas/volume/claim.ts';
import { defineKind } from '../../resources/index.ts';
import { admitClaimResize, admitDefaultStorageClass, warnOfSchedule } from './admission.ts';
import { claimEffects } from './effects.ts';
import { ClaimEvent } from './events.ts';
import { claimMachine } from './machine.ts';
import { measureClaim } from './measure.ts';
import { claimReconciliation } from './observe.ts';
import { claimStatus } from './status.ts';

export const PersistentVolumeClaim = defineKind({
  schema: claimKind,
  machine: claimMachine,
  events: ClaimEvent,
  ...claimReconciliation,
  firstVersion: 2,
  effects: claimEffects,
  status: claimStatus,
  statusOwnership: {
    clientFields: ['allocatedResources', 'modifyVolumeStatus'],
    ownConditions: ['Resizing', 'FileSystemResizePending'],
  },
  admission: [{ mutate: admitDefaultStorageClass, validate: admitClaimResize }, { validate: warnOfSchedule }],
  subresources: { measure: { perform: measureClaim } },
});
