// Effects of the PersistentVolumeClaim actor: asks a volume to bind, and asks nodes to provision or expand one. All are
// idempotent, and the machine makes the decisions.
//
// `volume.claim` asks a volume to bind, and `note` records an Event.

import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import type { EffectScope, EventDetails, PerformEffect } from '../../machines/index.ts';
import { catchUp } from '../catch-up.ts';
import type { VolumeClaimAnswer } from '../persistent-volume/events.ts';
import { storageTableOf } from '../table.ts';
import { expand } from './expand.ts';
import { provision } from './provision.ts';
import { syncSnapshots } from './snapshot-schedule.ts';

const volumeId = (name: string): ActorId<'persistentvolumes'> => ({
  plural: 'persistentvolumes',
  namespace: '',
  name,
});

const bind: PerformEffect<VolumeClaim> = async ({ volume }: { volume: string }, scope) => {
  const { namespace, name } = scope.self;
  const event = { type: 'volume.claim', claim: { namespace, name, uid: scope.uid }, spec: scope.object.spec };
  const answer = await requestFromVolume(volume, event, scope);
  if (!answer) return undefined;
  if (answer.granted) {
    const { capacity, accessModes } = answer;
    const attributesClass = storageTableOf(scope.view).volume(volume)?.object.spec?.volumeAttributesClassName;
    return {
      type: 'claim.bound',
      volume,
      capacity,
      accessModes,
      ...(attributesClass && { attributesClass }),
    };
  }
  // Catch up, so that the next match does not pick the volume that just refused.
  await catchUp(scope);
  return { type: 'claim.refused', volume, reason: answer.reason };
};

async function requestFromVolume(
  volume: string,
  event: { type: string },
  scope: EffectScope<VolumeClaim>,
): Promise<VolumeClaimAnswer | undefined> {
  try {
    return (await scope.ask(volumeId(volume), event)) as VolumeClaimAnswer;
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND')) return { granted: false, reason: error.message };
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'QUARANTINED')) return undefined;
    throw error;
  }
}

const checkUses: PerformEffect<VolumeClaim> = async (_params, scope) => {
  await catchUp(scope);
  const isUsed = storageTableOf(scope.view).isUsed(keyOf(scope.self));
  return isUsed ? undefined : { type: 'claim.unused' };
};

const note: PerformEffect<VolumeClaim> = async (details: EventDetails, scope) => {
  scope.recordEvent(details);
  return undefined;
};

export const claimEffects = { bind, provision, expand, checkUses, syncSnapshots, note };
