// Provisions a volume for a claim. The same provisioner is retried until it reports an outcome, since it may already
// have created the volume. Only an error that certainly left nothing behind ends the attempt. If the driver has left
// the node, another node in the same topology takes over, and its driver recognizes an existing volume by its name.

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

/** Retries without an outcome after which a warning Event is recorded. */
const PATIENT = 2;

interface Asked {
  readonly order: Order;
  /** Number of retries so far. */
  readonly repeats: number;
  /** True when no request has been sent yet, not even by a host that has since crashed. */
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
    // The provisioner described a volume that is invalid and cannot be used.
    if (hasCode(error, 'INVALID')) tell(order, error, scope);
    if (!hasCode(error, 'ALREADY_EXISTS')) throw error;
  }
  return { type: 'claim.provisioned', volume: name };
};

/**
 * Picks the node that takes over when the driver or its Node is gone. It must run the same driver, which knows the
 * existing volumes.
 */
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

/** Builds the provisioning request, including the data of the Secret that the class names. */
async function orderFor(
  { provisioner, parameters, mountOptions, from }: Order,
  scope: EffectScope<VolumeClaim>,
): Promise<Provision> {
  const { object } = scope;
  const { accessModes = [], volumeMode = 'Filesystem', resources } = object.spec!;
  const sizeBytes = bytesOf(resources?.requests?.storage ?? '0');
  // Validates the references to the Secrets for later operations too, so that nothing is provisioned if one is invalid.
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
