// Has a volume made for a claim. Whoever was asked is asked until it says what has become of it, since it may have
// made one; only what certainly has left nothing behind ends the attempt. Where the driver is no more, another node of
// the same place goes on, whose driver knows by the name what was made.

import type { AnyEventObject } from 'xstate';
import { asTroupeError } from '../../../messaging/envelope.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { type Provision, ProvisionAnswer } from '../../../schemas/protocols/volume.ts';
import { bytesOf } from '../../../schemas/quantity.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import type { EffectScope, PerformEffect } from '../../kernel/registry/definition.ts';
import { provisionerSecret, secretMembers, secretsFor } from '../driver-secrets.ts';
import { askMaker, isService, REFUSALS } from '../makers.ts';
import { type KnownNode, storageTableOf } from '../table.ts';
import type { Order } from './events.ts';
import { isIn } from './next.ts';
import { volumeFor, volumeNameFor } from './object.ts';

/** One that was asked again so often without saying what has become of it is told of. */
const PATIENT = 2;

interface Asked {
  readonly order: Order;
  /** How often somebody was asked before. */
  readonly repeats: number;
  /** Nobody was, not even by a host that has died since. */
  readonly isFirst: boolean;
}

export const provision: PerformEffect<VolumeClaim> = async ({ order, repeats, isFirst }: Asked, scope) => {
  const { object } = scope;
  const name = volumeNameFor(object);
  const { node } = order;
  const ended = (error: unknown) => {
    return { type: 'claim.unprovisioned', message: asTroupeError(error).message, node };
  };
  let body: Provision;
  try {
    body = await orderFor(order, scope);
  } catch (error) {
    if (isFirst) return ended(error);
    tell(order, error, scope);
    return undefined;
  }
  let made: ProvisionAnswer;
  try {
    made = await askMaker({ maker: node, verb: 'provision', body, answer: ProvisionAnswer }, scope);
  } catch (error) {
    const isUnserved = hasCode(error, 'UNSERVED');
    const isUnheard = isUnserved || (isService(node) && hasCode(error, 'UNAVAILABLE'));
    if ((isFirst && isUnheard) || hasCode(error, ...REFUSALS)) return ended(error);
    if (repeats >= PATIENT) tell(order, error, scope);
    return isService(node) ? undefined : elsewhere(order, isUnserved, scope);
  }
  if (!made.done) return undefined;
  const volume = volumeFor(object, order, made, storageTableOf(scope.view).node(node)?.labels);
  try {
    const id = { plural: 'persistentvolumes', namespace: '', name };
    await scope.ask(id, { type: 'object.create', body: volume });
  } catch (error) {
    // Nobody can use what it says that it has made.
    if (hasCode(error, 'INVALID')) tell(order, error, scope);
    if (!hasCode(error, 'ALREADY_EXISTS')) throw error;
  }
  return { type: 'claim.provisioned', volume: name };
};

/** Who goes on where the driver or its Node is no more: one with the same driver, which knows what was made. */
function elsewhere(
  { node, provisioner, storageClass, place }: Order,
  isUnserved: boolean,
  { view, uid }: EffectScope<VolumeClaim>,
): AnyEventObject | undefined {
  const table = storageTableOf(view);
  const known = table.node(node);
  if (known && !known.isOut && !isUnserved) return undefined;
  const given = table.storageClass(storageClass);
  const isAllowed = (one: KnownNode) =>
    one.name !== node && !one.isOut && one.places[provisioner] === place && (!given || isIn(given, one));
  const other = table.makerFor(provisioner, uid, undefined, isAllowed);
  if (other !== undefined) return { type: 'claim.passedOn', from: node, node: other };
  return known || place === undefined ? undefined : { type: 'claim.unmade', node };
}

/** With the values of the Secret that the class names. */
async function orderFor(
  { provisioner, parameters, mountOptions, from }: Order,
  scope: EffectScope<VolumeClaim>,
): Promise<Provision> {
  const { object } = scope;
  const { accessModes = [], volumeMode = 'Filesystem', resources } = object.spec!;
  const sizeBytes = bytesOf(resources?.requests?.storage ?? '0');
  // Those for later, too, are named rightly, or nothing is made.
  secretMembers(parameters, object);
  const secrets = await secretsFor(provisionerSecret(parameters, object), scope);
  const asked = { name: volumeNameFor(object), provisioner, parameters, sizeBytes, accessModes, volumeMode };
  const claim = { name: object.metadata.name, namespace: object.metadata.namespace ?? 'default' };
  return { ...asked, claim, ...(mountOptions && { mountOptions }), ...(from && { from }), ...secrets };
}

function tell({ storageClass }: Order, error: unknown, scope: EffectScope<VolumeClaim>): void {
  const why = asTroupeError(error).message;
  const message = `failed to provision volume with StorageClass "${storageClass}": ${why}`;
  scope.note({ type: 'Warning', reason: 'ProvisioningFailed', message });
}
