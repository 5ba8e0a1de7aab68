// Builds the status of a PersistentVolume, and its replies to bind and attach requests. Pure.

import type { AttachAnswer, VolumeAttach } from '../../../schemas/protocols/volume.ts';
import type { PersistentVolume } from '../../../schemas/volume/persistent-volume.ts';
import type { MachineRecord, State } from '../../machines/index.ts';
import type { StampedEvent, Unstamped } from '../../resources/index.ts';
import { attacherAnswer } from './attacher.ts';
import { attachRefusal } from './attachments.ts';
import type { VolumeClaimAnswer, VolumeEvent } from './events.ts';
import { type VolumeContext, volumeBindRefusal } from './machine.ts';
import { volumeSpecOf } from './object.ts';

const PHASES: Readonly<Record<string, string>> = {
  available: 'Available',
  bound: 'Bound',
  verifying: 'Bound',
};

export function volumeStatus({ value, context }: State<VolumeContext>): Record<string, unknown> {
  const { deletionError } = context;
  if (value === 'removing' && deletionError !== undefined) return { phase: 'Failed', message: deletionError };
  return { phase: PHASES[String(value)] ?? 'Released' };
}

/** `after` is the context after the event was processed. */
export function volumeReply(
  event: Unstamped<StampedEvent<VolumeEvent>>,
  { object, actor }: MachineRecord<VolumeContext>,
  after: VolumeContext,
) {
  if (event.type === 'volume.claim') {
    // A released volume may still refer to its previous claim.
    const isReleased = !Object.hasOwn(PHASES, String(actor.value));
    return claimAnswer(event, object, isReleased ? undefined : after.object);
  }
  if (event.type !== 'volume.attach') return undefined;
  return attachAnswer(event, { object, ...actor.context }, after);
}

function claimAnswer(
  event: Unstamped<Extract<VolumeEvent, { type: 'volume.claim' }>>,
  before: PersistentVolume,
  after: PersistentVolume | undefined,
): VolumeClaimAnswer {
  const { claimRef, capacity = {}, accessModes = [] } = after ? volumeSpecOf(after) : {};
  if (claimRef?.uid === event.claim.uid) return { granted: true, capacity, accessModes };
  const reason = volumeBindRefusal(before, event) ?? `volume "${before.metadata.name}" is not available`;
  return { granted: false, reason };
}

function attachAnswer(event: VolumeAttach, before: VolumeContext, after: VolumeContext): AttachAnswer {
  if (after.attachments[event.pod.uid]?.node === event.node) {
    if (event.needsAttacher) return { granted: true, ...attacherAnswer(after, event.node) };
    const { forceDetachedNodeIds = [] } = after;
    return {
      granted: true,
      ...(forceDetachedNodeIds.length > 0 && { lostMachines: [...forceDetachedNodeIds] }),
    };
  }
  const reason =
    attachRefusal(volumeSpecOf(before.object), before.attachments, event) ?? 'volume is not bound to a claim';
  return { granted: false, reason };
}
