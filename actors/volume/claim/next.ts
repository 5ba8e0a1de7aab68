// Computes the next event for a claim from a host's view of volumes, classes, pods and nodes, following Kubernetes'
// binding rules and messages. A volume that is pre-bound to the claim comes first, then the smallest volume that is
// large enough, then dynamic provisioning. Otherwise the claim stays pending, indefinitely if necessary. Pure.

import { sameJson } from '../../../schemas/same-json.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import type { ClaimSpec } from '../../../schemas/volume/claim-spec.ts';
import { isFallbackClass } from '../../../schemas/volume/default-class.ts';
import type { PersistentVolume } from '../../../schemas/volume/persistent-volume.ts';
import type { StorageClass } from '../../../schemas/volume/storage-class.ts';
import { mismatch } from '../fit.ts';
import type { KnownClaim, KnownNode, StorageTable } from '../table.ts';
import { choiceOn, isBack, isLate, isMeantFor, lateClaims, Offers, smallest } from './choice.ts';
import { type DataSource, dataSourceOf } from './data-source.ts';
import type { ClaimEvent, Order, Waits } from './events.ts';

type Told = Omit<Extract<ClaimEvent, { type: `claim.${string}` }>, 'at'>;

/** Returns the event to send to the claim, or undefined if there is nothing to do. */
export function nextFor(
  claim: KnownClaim,
  table: StorageTable,
  offers: Offers = new Offers(),
): Told | undefined {
  switch (claim.state) {
    case 'pending': {
      const next = forPending(claim, table, offers);
      return 'reason' in next ? waiting(claim, next) : next;
    }
    case 'bound':
    case 'expanding':
    case 'lost':
      return former(claim, table);
    case 'terminating': {
      return table.isUsed(claim.key) ? undefined : { type: 'claim.look' };
    }
    default:
      return undefined;
  }
}

function waiting({ waits }: KnownClaim, next: Waits): Told | undefined {
  return sameJson(waits, next) ? undefined : ({ type: 'claim.waits', waits: next } as Told);
}

const wait = (type: Waits['type'], reason: string, message: string): Waits => ({ type, reason, message });
const match = (volume: PersistentVolume) => ({ type: 'claim.match', volume: volume.metadata.name }) as Told;

function forPending(claim: KnownClaim, table: StorageTable, offers: Offers): Told | Waits {
  const spec = claim.object.spec ?? {};
  if (spec.volumeName) return named(claim, spec, table);
  const held = table
    .heldFor(claim.key)
    .find((volume) => isMeantFor(volume, claim) && !mismatch(volume.spec!, spec));
  if (held) return match(held);
  if (spec.storageClassName === undefined) {
    const usual = table.defaultClass();
    const classed = { type: 'claim.classed', name: usual?.metadata.name } as Told;
    if (usual && !isFallbackClass(usual)) return classed;
    if (usual && needsFallback(spec, table)) {
      return table.usersOf(claim.key).length > 0
        ? classed
        : wait('Normal', 'WaitForFirstConsumer', FIRST_CONSUMER);
    }
  }
  const storageClass = table.storageClass(spec.storageClassName);
  const isDelayed = isLate(claim, table);
  const users = table.usersOf(claim.key);
  const user = users.find(({ node }) => node !== undefined);
  const node = table.node(user?.node ?? '');
  if (isDelayed && !node) {
    const [pod] = users;
    if (!pod) return wait('Normal', 'WaitForFirstConsumer', FIRST_CONSUMER);
    const name = pod.key.split('.').at(-1);
    return wait('Normal', 'WaitForPodScheduled', `waiting for pod ${name} to be scheduled`);
  }
  const found = isDelayed
    ? choiceOn(node!, lateClaims(table.claimsOfPod(user!.key), table), table, offers).get(claim.key)
    : smallest(spec, table, (name) => offers.isOffered(name));
  if (found) return match(found);
  if (!spec.storageClassName) return wait('Normal', 'FailedBinding', NO_VOLUME);
  if (!storageClass) {
    const message = `storageclass.storage.k8s.io "${spec.storageClassName}" not found`;
    return wait('Warning', 'ProvisioningFailed', message);
  }
  return provisioned(claim, storageClass, table, isDelayed ? node : undefined);
}

/** A claim that a local directory cannot satisfy keeps waiting for a volume without a class. */
function needsFallback(spec: ClaimSpec, table: StorageTable): boolean {
  return !spec.selector && spec.volumeMode !== 'Block' && !smallest(spec, table, () => false);
}

const FIRST_CONSUMER = 'waiting for first consumer to be created before binding';
const NO_VOLUME = 'no persistent volumes available for this claim and no storage class is set';

/** Handles a claim that names its volume in `spec.volumeName`. */
function named(claim: KnownClaim, spec: ClaimSpec, table: StorageTable): Told | Waits {
  const name = spec.volumeName!;
  const volume = table.volume(name)?.object;
  const cannot = (why: string) =>
    wait('Warning', 'VolumeMismatch', `Cannot bind to requested volume "${name}": ${why}`);
  if (!volume) return cannot('not found');
  if (volume.spec?.claimRef?.name && !isMeantFor(volume, claim)) {
    return wait('Warning', 'FailedBinding', `volume "${name}" already bound to a different claim.`);
  }
  const why = volume.metadata.deletionTimestamp ? 'it is being deleted' : mismatch(volume.spec!, spec);
  return why === undefined ? match(volume) : cannot(why);
}

function provisioned(
  { object, failedOn }: KnownClaim,
  storageClass: StorageClass,
  table: StorageTable,
  chosen: KnownNode | undefined,
): Told | Waits {
  const { provisioner, parameters = {}, mountOptions, reclaimPolicy = 'Delete', metadata } = storageClass;
  const source = makeable(object, provisioner, table);
  if (typeof source === 'string') {
    const message = `failed to provision volume with StorageClass "${metadata.name}": ${source}`;
    return wait('Warning', 'ProvisioningFailed', message);
  }
  const { from } = source;
  const isAllowed = (node: KnownNode) =>
    (!chosen || node.name === chosen.name) && isIn(storageClass, node) && source.isIn(node);
  const able = (isMeant: (name: string) => boolean) =>
    table.makerFor(
      provisioner,
      object.metadata.uid ?? '',
      undefined,
      (one) => isMeant(one.name) && isAllowed(one),
    );
  // Nodes on which provisioning failed are tried again only after all others.
  const again = () => failedOn.map((name) => able((one) => one === name)).find((one) => one !== undefined);
  const node = able((name) => !failedOn.includes(name)) ?? again();
  if (node === undefined) {
    const message =
      `Waiting for a volume to be created either by the external provisioner '${provisioner}' or manually by the ` +
      'system administrator. If volume creation is delayed, please verify that the provisioner is running and ' +
      'correctly registered.';
    return wait('Normal', 'ExternalProvisioning', message);
  }
  const isChosen = node === chosen?.name;
  const place = table.node(node)?.places[provisioner];
  const more = {
    ...(mountOptions && { mountOptions }),
    ...(isChosen && { isChosen }),
    ...(place !== undefined && { place }),
    ...(from && { from }),
  };
  const order: Order = { node, storageClass: metadata.name, provisioner, parameters, reclaimPolicy, ...more };
  return { type: 'claim.provision', order } as Told;
}

/** Returns the volume's data source, or a message that explains why the volume cannot be provisioned now. */
export function makeable(claim: VolumeClaim, provisioner: string, table: StorageTable): DataSource | string {
  if (claim.spec?.selector !== undefined) return 'claim Selector is not supported';
  return dataSourceOf(claim, provisioner, table);
}

/** True when the class's `allowedTopologies` include the node. */
export function isIn(
  { allowedTopologies = [] }: StorageClass,
  { labels }: Pick<KnownNode, 'labels'>,
): boolean {
  if (allowedTopologies.length === 0) return true;
  return allowedTopologies.some(({ matchLabelExpressions = [] }) =>
    matchLabelExpressions.every(({ key, values }) => values.includes(labels[key] ?? '')),
  );
}

/**
 * Handles a claim that has been bound. Its volume may now belong to another claim, or have been deleted or recreated.
 */
function former(claim: KnownClaim, table: StorageTable): Told | undefined {
  const { object, state } = claim;
  const volume = table.volume(object.spec?.volumeName ?? '')?.object;
  const isLost = state === 'lost';
  if (!isLost && volume?.spec?.claimRef?.uid === object.metadata.uid) return undefined;
  if (volume && isBack(volume, claim)) return match(volume);
  if (isLost) return undefined;
  const message = volume
    ? 'Two claims are bound to the same volume, this one is bound incorrectly'
    : 'Bound claim has lost its PersistentVolume. Any data on the volume is lost!';
  return { type: 'claim.lost', message } as Told;
}
