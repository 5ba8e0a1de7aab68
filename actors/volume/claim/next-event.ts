// Computes the next event for a claim from a host's view of volumes, classes, pods and nodes, following Kubernetes'
// binding rules and messages. A volume that is pre-bound to the claim comes first, then the smallest volume that is
// large enough, then dynamic provisioning. Otherwise the claim stays pending, indefinitely if necessary. Pure.
//
// Events: `claim.waits` gives the reason why the claim is pending, `claim.classed` assigns the default class, and
// `claim.look` checks whether the claim is still in use.

import { sha256 } from '../../../messaging/system/digest.ts';
import { sameJson } from '../../../schemas/json.ts';
import { nameHint } from '../../../schemas/k3s-hints.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import type { ClaimSpec } from '../../../schemas/volume/claim-spec.ts';
import { isFallbackClass } from '../../../schemas/volume/default-class.ts';
import { RELEASED_FOR_RESTORE, REPLACED_VOLUME, RESTORE_FROM } from '../../../schemas/volume/local-path.ts';
import type { PersistentVolume } from '../../../schemas/volume/persistent-volume.ts';
import type { StorageClass } from '../../../schemas/volume/storage-class.ts';
import type { Unstamped } from '../../resources/index.ts';
import { volumeMismatch } from '../fit.ts';
import { SELECTED_NODE } from '../pod-claims.ts';
import { isExternalProvisioner } from '../sidecars.ts';
import type { CachedClaim, StorageNode, StorageTable } from '../table.ts';
import { type DataSource, resolveDataSource } from './data-source.ts';
import type { ClaimEvent, PendingReason, ProvisionPlan } from './events.ts';
import { isDelegatedTo } from './object.ts';
import {
  delayedBindingClaims,
  isDelayedBinding,
  isRecreatedVolume,
  isReservedForClaim,
  matchVolumesOnNode,
  smallestMatchingVolume,
  VolumeOffers,
} from './volume-matching.ts';

/** Excludes the events that have a `reason`, since that field identifies a `PendingReason`. */
type NextEvent = Unstamped<Exclude<Extract<ClaimEvent, { type: `claim.${string}` }>, { reason: string }>>;

/** Returns the event to send to the claim, or undefined if there is nothing to do. */
export function nextClaimEvent(
  claim: CachedClaim,
  table: StorageTable,
  offers: VolumeOffers = new VolumeOffers(),
): NextEvent | undefined {
  const snapshot = claim.object.metadata.annotations?.[RESTORE_FROM];
  if (snapshot && isRestorable(claim)) return { type: 'claim.restore', snapshot };
  switch (claim.state) {
    case 'pending': {
      const next = forPending(claim, table, offers);
      return 'reason' in next ? pendingEvent(claim, next) : next;
    }
    case 'expanding':
      return forBound(claim, table) ?? forPendingResize(claim, table);
    case 'bound':
    case 'lost':
      return forBound(claim, table);
    case 'terminating': {
      return table.isUsed(claim.key) ? undefined : { type: 'claim.look' };
    }
    default:
      return undefined;
  }
}

/** A claim whose restore has not succeeded yet can be given another snapshot. */
function isRestorable({ state, object }: CachedClaim): boolean {
  const isRestoring = object.metadata.annotations?.[REPLACED_VOLUME] !== undefined;
  return state === 'lost' || (isRestoring && (state === 'pending' || state === 'backingOff'));
}

function pendingEvent({ pendingReason }: CachedClaim, next: PendingReason): NextEvent | undefined {
  return sameJson(pendingReason, next) ? undefined : { type: 'claim.waits', pendingReason: next };
}

const wait = (type: PendingReason['type'], reason: string, message: string): PendingReason => ({
  type,
  reason,
  message,
});
const match = (volume: PersistentVolume): NextEvent => ({
  type: 'claim.match',
  volume: volume.metadata.name,
});

function forPending(
  claim: CachedClaim,
  table: StorageTable,
  offers: VolumeOffers,
): NextEvent | PendingReason {
  const spec = claim.object.spec ?? {};
  if (spec.volumeName) return forNamedVolume(claim, spec, table);
  const preBound = table
    .volumesOfClaim(claim.key)
    .find((volume) => isReservedForClaim(volume, claim) && !volumeMismatch(volume.spec!, spec));
  if (preBound) return match(preBound);
  if (spec.storageClassName === undefined) {
    const defaultClass = table.defaultClass();
    const assignClass = { type: 'claim.classed', name: defaultClass?.metadata.name } as NextEvent;
    if (defaultClass && !isFallbackClass(defaultClass)) return assignClass;
    if (defaultClass && needsFallback(spec, table)) {
      return table.usersOf(claim.key).length > 0
        ? assignClass
        : wait('Normal', 'WaitForFirstConsumer', FIRST_CONSUMER);
    }
  }
  const storageClass = table.storageClass(spec.storageClassName);
  const isDelayed = isDelayedBinding(claim, table);
  const users = table.usersOf(claim.key);
  const user = users.find(({ node }) => node !== undefined) ?? users[0];
  // kube-scheduler selects the node first, and binds the pod only after its claims are bound.
  const node = user && table.node(user.node ?? claim.object.metadata.annotations?.[SELECTED_NODE] ?? '');
  if (isDelayed && !node) {
    const [pod] = users;
    if (!pod) return wait('Normal', 'WaitForFirstConsumer', FIRST_CONSUMER);
    const name = pod.key.split('.').at(-1);
    return wait('Normal', 'WaitForPodScheduled', `waiting for pod ${name} to be scheduled`);
  }
  const found = isDelayed
    ? matchVolumesOnNode(node!, delayedBindingClaims(table.claimsOfPod(user!.key), table), table, offers).get(
        claim.key,
      )
    : smallestMatchingVolume(spec, table, (name) => offers.isOffered(name));
  if (found) return match(found);
  if (!spec.storageClassName) return wait('Normal', 'FailedBinding', NO_VOLUME);
  if (!storageClass) {
    const message = `storageclass.storage.k8s.io "${spec.storageClassName}" not found`;
    return wait('Warning', 'ProvisioningFailed', message + nameHint('StorageClass', spec.storageClassName));
  }
  return planProvisioning(claim, storageClass, table, isDelayed ? node : undefined);
}

/** A claim that a local directory cannot satisfy keeps waiting for a volume without a class. */
function needsFallback(spec: ClaimSpec, table: StorageTable): boolean {
  return !spec.selector && spec.volumeMode !== 'Block' && !smallestMatchingVolume(spec, table, () => false);
}

const FIRST_CONSUMER = 'waiting for first consumer to be created before binding';
const NO_VOLUME = 'no persistent volumes available for this claim and no storage class is set';

/** Handles a claim that names its volume in `spec.volumeName`. */
function forNamedVolume(claim: CachedClaim, spec: ClaimSpec, table: StorageTable): NextEvent | PendingReason {
  const name = spec.volumeName!;
  const volume = table.volume(name)?.object;
  const cannot = (why: string) =>
    wait('Warning', 'VolumeMismatch', `Cannot bind to requested volume "${name}": ${why}`);
  if (!volume) return cannot('not found');
  if (volume.spec?.claimRef?.name && !isReservedForClaim(volume, claim)) {
    return wait('Warning', 'FailedBinding', `volume "${name}" already bound to a different claim.`);
  }
  const why = volume.metadata.deletionTimestamp ? 'it is being deleted' : volumeMismatch(volume.spec!, spec);
  return why === undefined ? match(volume) : cannot(why);
}

function planProvisioning(
  { object, failedOn }: CachedClaim,
  storageClass: StorageClass,
  table: StorageTable,
  chosen: StorageNode | undefined,
): NextEvent | PendingReason {
  const { provisioner, parameters = {}, mountOptions, reclaimPolicy = 'Delete', metadata } = storageClass;
  const source = provisioningSource(object, provisioner, table);
  if (typeof source === 'string') {
    const message = `failed to provision volume with StorageClass "${metadata.name}": ${source}`;
    return wait('Warning', 'ProvisioningFailed', message);
  }
  const { from, secret: sourceSecret } = source;
  const isAllowed = (node: StorageNode) =>
    (!chosen || node.name === chosen.name) &&
    isInAllowedTopology(storageClass, node) &&
    source.isAccessibleFrom(node);
  const pickProvisioner = (isCandidate: (name: string) => boolean) =>
    table.selectProvisioner(
      provisioner,
      object.metadata.uid ?? '',
      undefined,
      (one) => isCandidate(one.name) && isAllowed(one),
    );
  // Nodes on which provisioning failed are tried again only after all others.
  const retryFailedNode = () =>
    failedOn.map((name) => pickProvisioner((one) => one === name)).find((one) => one !== undefined);
  const node = pickProvisioner((name) => !failedOn.includes(name)) ?? retryFailedNode();
  if (node === undefined) {
    const to = { provisioner, ...(chosen && { node: chosen.name }) };
    if (isExternalProvisioner(provisioner, table) && !isDelegatedTo(object, to))
      return { type: 'claim.delegate', ...to };
    const message =
      `Waiting for a volume to be created either by the external provisioner '${provisioner}' or manually by the ` +
      'system administrator. If volume creation is delayed, please verify that the provisioner is running and ' +
      'correctly registered.';
    return wait('Normal', 'ExternalProvisioning', message);
  }
  const isPodNode = node === chosen?.name;
  const topology = table.node(node)?.topologies[provisioner];
  const more = {
    ...(mountOptions && { mountOptions }),
    ...(isPodNode && { isPodNode }),
    ...(topology !== undefined && { topology }),
    ...(from && { from }),
    ...(sourceSecret && { sourceSecret }),
  };
  const provisionPlan: ProvisionPlan = {
    node,
    storageClass: metadata.name,
    provisioner,
    parameters,
    reclaimPolicy,
    ...more,
  };
  return { type: 'claim.provision', provisionPlan };
}

/** Returns the volume's data source, or a message that explains why the volume cannot be provisioned now. */
export function provisioningSource(
  claim: VolumeClaim,
  provisioner: string,
  table: StorageTable,
): DataSource | string {
  if (claim.spec?.selector !== undefined) return 'claim Selector is not supported';
  return resolveDataSource(claim, provisioner, table);
}

/** True when the class's `allowedTopologies` include the node. */
export function isInAllowedTopology(
  { allowedTopologies = [] }: StorageClass,
  { labels }: Pick<StorageNode, 'labels'>,
): boolean {
  if (allowedTopologies.length === 0) return true;
  return allowedTopologies.some(({ matchLabelExpressions = [] }) =>
    matchLabelExpressions.every(({ key, values }) => values.includes(labels[key] ?? '')),
  );
}

/**
 * Handles a claim that has been bound. Its volume may now belong to another claim, or have been deleted or recreated.
 */
function forBound(claim: CachedClaim, table: StorageTable): NextEvent | undefined {
  const { object, state } = claim;
  const volume = table.volume(object.spec?.volumeName ?? '')?.object;
  const isLost = state === 'lost';
  if (!isLost && volume?.spec?.claimRef?.uid === object.metadata.uid) return undefined;
  if (volume && isRecreatedVolume(volume, claim)) return match(volume);
  if (isLost) return undefined;
  if (volume?.spec?.claimRef?.uid === RELEASED_FOR_RESTORE)
    return { type: 'claim.lost', message: 'The volume was released, so that the claim can be restored' };
  const message = volume
    ? 'Two claims are bound to the same volume, this one is bound incorrectly'
    : 'Bound claim has lost its PersistentVolume. Any data on the volume is lost!';
  return { type: 'claim.lost', message };
}

function forPendingResize({ object, resizePods }: CachedClaim, table: StorageTable): NextEvent | undefined {
  if (resizePods === undefined) return undefined;
  const { attachments = {} } = table.volume(object.spec?.volumeName ?? '') ?? {};
  const pods = sha256(String(Object.keys(attachments).sort())).slice(0, 8);
  return pods === resizePods ? undefined : { type: 'claim.remounted', pods };
}
