// COMPAT(0.3.0): the names that the context fields of the storage kinds had in record version 1.
import { renameFields } from '../runtime/index.ts';
import type { ClaimContext } from './claim/setup-machine.ts';
import type { VolumeContext } from './persistent-volume/machine.ts';
import type { SnapshotContext } from './snapshot/machine.ts';
import type { ContentContext } from './snapshot-content/machine.ts';

export const claimFields = renameFields<ClaimContext>({
  waits: 'pendingReason',
  asks: 'selectedVolume',
  order: { to: 'provisionPlan', fields: { isChosen: 'isPodNode', place: 'topology' } },
  has: 'boundVolume',
  waitsForRoomSince: 'resizePendingSince',
  trouble: 'expansionError',
  repeats: 'retries',
  passedOnAt: 'handoverRetry',
  missing: { to: 'missingNode', fields: { repeats: 'retries' } },
});

export const volumeFields = renameFields<VolumeContext>({
  trouble: 'deletionError',
  lostMachines: 'forceDetachedNodeIds',
});

export const snapshotFields = renameFields<SnapshotContext>({
  waits: 'pendingReason',
  since: 'pendingSince',
  asks: { to: 'contentToBind', fields: { order: 'plan' } },
  seen: 'contentStatus',
  repeats: 'retries',
});

export const contentFields = renameFields<ContentContext>({ taken: 'driverStatus', repeats: 'retries' });
