// Defines the VolumeSnapshotContent kind from its machine, events, effects and status.

import { snapshotContentKind } from '../../../schemas/volume/snapshot-content.ts';
import { defineKind } from '../../resources/index.ts';
import { contentReconciliation } from '../snapshot/observe.ts';
import { contentEffects } from './effects.ts';
import { ContentEvent } from './events.ts';
import { contentMachine } from './machine.ts';
import { contentReply, contentStatus } from './status.ts';

export const VolumeSnapshotContent = defineKind({
  schema: snapshotContentKind,
  machine: contentMachine,
  events: ContentEvent,
  ...contentReconciliation,
  firstVersion: 2,
  effects: contentEffects,
  status: contentStatus,
  reply: contentReply,
});
