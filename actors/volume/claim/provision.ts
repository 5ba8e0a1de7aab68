// Provisions a volume for a claim. The same provisioner is retried until it reports an outcome, since it may already
// have created the volume. Only an error that certainly left nothing behind ends the attempt. If the driver has left
// the node, another node in the same topology takes over, and its driver recognizes an existing volume by its name.
//
// Results: `claim.unprovisioned` reports a failure, `claim.passedOn` hands over to another node, and `claim.unmade`
// reports that the node was deleted and no other can take over.

import type { AnyEventObject } from 'xstate';
import { asTroupeError } from '../../../messaging/envelope.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { type Provision, ProvisionAnswer } from '../../../schemas/protocols/volume.ts';
import { bytesOf } from '../../../schemas/quantity.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import type { EffectScope, PerformEffect } from '../../machines/index.ts';
import { csiSecretRefs, provisionerSecret, readDriverSecrets } from '../driver-secrets.ts';
import { callProvisioner, FINAL_ERRORS, isServiceProvisioner } from '../provisioners.ts';
import { type StorageNode, storageTableOf } from '../table.ts';
import type { ProvisionPlan } from './events.ts';
import { isInAllowedTopology } from './next-event.ts';
import { buildProvisionedVolume, volumeNameFor } from './object.ts';

/** Retries without an outcome after which a warning Event is recorded. */
const WARN_AFTER_RETRIES = 2;

interface ProvisionParams {
  readonly provisionPlan: ProvisionPlan;
  /** Number of retries so far. */
  readonly retries: number;
  /** True when no request has been sent yet, not even by a host that has since crashed. */
  readonly isFirst: boolean;
}

export const provision: PerformEffect<VolumeClaim> = async (
  { provisionPlan, retries, isFirst }: ProvisionParams,
  scope,
) => {
  const { object } = scope;
  const name = volumeNameFor(object);
  const { node } = provisionPlan;
  const failure = (error: unknown) => {
    return { type: 'claim.unprovisioned', message: asTroupeError(error).message, node };
  };
  let body: Provision;
  try {
    body = await buildProvisionRequest(provisionPlan, scope);
  } catch (error) {
    if (isFirst) return failure(error);
    warnProvisioningFailed(provisionPlan, error, scope);
    return undefined;
  }
  let result: ProvisionAnswer;
  try {
    result = await callProvisioner(
      { target: node, verb: 'provision', body, replyCodec: ProvisionAnswer },
      scope,
    );
  } catch (error) {
    const isUnserved = hasCode(error, 'UNSERVED');
    const isUndelivered = isUnserved || (isServiceProvisioner(node) && hasCode(error, 'UNAVAILABLE'));
    if ((isFirst && isUndelivered) || hasCode(error, ...FINAL_ERRORS)) return failure(error);
    if (retries >= WARN_AFTER_RETRIES) warnProvisioningFailed(provisionPlan, error, scope);
    return isServiceProvisioner(node) ? undefined : failOver(provisionPlan, isUnserved, scope);
  }
  if (!result.done) return undefined;
  const volume = buildProvisionedVolume(
    object,
    provisionPlan,
    result,
    storageTableOf(scope.view).node(node)?.labels,
  );
  try {
    const id = { plural: 'persistentvolumes', namespace: '', name };
    await scope.ask(id, { type: 'object.create', body: volume });
  } catch (error) {
    // The provisioner described a volume that is invalid and cannot be used.
    if (hasCode(error, 'INVALID')) warnProvisioningFailed(provisionPlan, error, scope);
    if (!hasCode(error, 'ALREADY_EXISTS')) throw error;
  }
  return { type: 'claim.provisioned', volume: name };
};

/**
 * Picks the node that takes over when the driver or its Node is gone. It must run the same driver, which knows the
 * existing volumes.
 */
function failOver(
  { node, provisioner, storageClass, topology }: ProvisionPlan,
  isUnserved: boolean,
  { view, uid }: EffectScope<VolumeClaim>,
): AnyEventObject | undefined {
  const table = storageTableOf(view);
  const known = table.node(node);
  if (known && !known.isOutOfService && !isUnserved) return undefined;
  const classObject = table.storageClass(storageClass);
  const isAllowed = (one: StorageNode) =>
    one.name !== node &&
    !one.isOutOfService &&
    one.topologies[provisioner] === topology &&
    (!classObject || isInAllowedTopology(classObject, one));
  const other = table.selectProvisioner(provisioner, uid, undefined, isAllowed);
  if (other !== undefined) return { type: 'claim.passedOn', from: node, node: other };
  return known || topology === undefined ? undefined : { type: 'claim.unmade', node };
}

/** Builds the provisioning request, including the data of the Secret that the class names. */
async function buildProvisionRequest(
  { provisioner, parameters, mountOptions, from, sourceSecret }: ProvisionPlan,
  scope: EffectScope<VolumeClaim>,
): Promise<Provision> {
  const { object } = scope;
  const { accessModes = [], volumeMode = 'Filesystem', resources } = object.spec!;
  const sizeBytes = bytesOf(resources?.requests?.storage ?? '0');
  // Validates the references to the Secrets for later operations too, so that nothing is provisioned if one is invalid.
  csiSecretRefs(parameters, object);
  const secrets = await readDriverSecrets(sourceSecret ?? provisionerSecret(parameters, object), scope);
  const request = {
    name: volumeNameFor(object),
    provisioner,
    parameters,
    sizeBytes,
    accessModes,
    volumeMode,
  };
  const claim = { name: object.metadata.name, namespace: object.metadata.namespace ?? 'default' };
  return { ...request, claim, ...(mountOptions && { mountOptions }), ...(from && { from }), ...secrets };
}

function warnProvisioningFailed(
  { storageClass }: ProvisionPlan,
  error: unknown,
  scope: EffectScope<VolumeClaim>,
): void {
  const why = asTroupeError(error).message;
  const message = `failed to provision volume with StorageClass "${storageClass}": ${why}`;
  scope.recordEvent({ type: 'Warning', reason: 'ProvisioningFailed', message });
}
