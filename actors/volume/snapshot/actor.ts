// Defines the VolumeSnapshot kind from its machine, events, effects and status.

import { snapshotKind } from '../../../schemas/volume/snapshot.ts';
import { defineKind } from '../../resources/index.ts';
import { snapshotEffects } from './effects.ts';
import { SnapshotEvent } from './events.ts';
import { snapshotMachine } from './machine.ts';
import { snapshotReconciliation } from './observe.ts';
import { snapshotStatus } from './status.ts';

export const VolumeSnapshot = defineKind({
  schema: snapshotKind,
  machine: snapshotMachine,
  events: SnapshotEvent,
  ...snapshotReconciliation,
  firstVersion: 2,
  effects: snapshotEffects,
  status: snapshotStatus,
});
