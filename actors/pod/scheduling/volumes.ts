// The VolumeBinding filter. A node passes if each claim's volume is accessible from it or can be bound or provisioned
// there, and the access modes allow another pod. The messages are Kubernetes'. Pure.

import { isSelectedBy } from '../../../schemas/pod/node-selector.ts';
import { choiceOn, isLate, lateClaims } from '../../volume/claim/choice.ts';
import { isIn, makeable } from '../../volume/claim/next.ts';
import { isService } from '../../volume/makers.ts';
import type { KnownClaim, KnownNode, StorageTable, User } from '../../volume/table.ts';
import { SELECTED_NODE } from '../../volume/uses.ts';
import type { Filter } from './plugin.ts';
import { type Refusal, wontTake } from './refusals.ts';
import type { Candidate, Scene } from './scene.ts';
import { volumeLimits } from './volume-limits.ts';
import type { Wanted, WantedClaim } from './wanted.ts';

type Check = (node: Candidate) => Refusal | undefined;

const IN_USE = 'node has pod using PersistentVolumeClaim with the same name and ReadWriteOncePod access mode';
const ELSEWHERE = 'node(s) had volume that is exclusively attached to another node';
const OUT_OF_REACH = 'node(s) had volume node affinity conflict';
const NOTHING_THERE = "node(s) didn't find available persistent volumes to bind";

export const volumePlaces: Filter = (pod, scene) => {
  if (pod.claims.length === 0) return undefined;
  const checks = pod.claims.map((claim) => checkOf(pod, claim, scene));
  const together = findable(pod, scene.storage);
  if (together) checks.push(together);
  const limits = volumeLimits(pod, scene);
  if (limits) checks.push(limits);
  return (node) => {
    for (const check of checks) {
      const refusal = check(node);
      if (refusal) return refusal;
    }
    return undefined;
  };
};

function checkOf(pod: Wanted, wanted: WantedClaim, scene: Scene): Check {
  const { storage } = scene;
  const claim = storage.claim(wanted.key);
  const never = absent(pod, wanted, claim);
  if (never !== undefined) return () => wontTake(never);
  const { spec = {} } = claim!.object;
  const others = scene
    .usersOf(wanted.key)
    .filter(({ uid, node, isEnded }) => uid !== pod.uid && node !== undefined && !isEnded);
  if (spec.accessModes?.includes('ReadWriteOncePod') && others.length > 0) {
    return () => ({ reasons: [IN_USE], isFull: true });
  }
  if (claim!.object.status?.phase !== 'Bound') return unbound(claim!, storage, others);
  const volume = storage.volume(spec.volumeName ?? '')?.object.spec;
  if (!volume) {
    const why = `persistentvolumeclaim "${wanted.name}" bound to non-existent persistentvolume "${spec.volumeName}"`;
    return () => wontTake(why);
  }
  const { accessModes = [], nodeAffinity } = volume;
  const isShared = accessModes.some((mode) => mode === 'ReadWriteMany' || mode === 'ReadOnlyMany');
  return (node) => {
    if (nodeAffinity?.required && !isSelectedBy(nodeAffinity.required, node)) return wontTake(OUT_OF_REACH);
    const isElsewhere = !isShared && others.some((other) => other.node !== node.name);
    return isElsewhere ? wontTake(ELSEWHERE) : undefined;
  };
}

/** Returns why the claim is unusable on every node, if it is. */
function absent(
  pod: Wanted,
  { name, isOwn }: WantedClaim,
  claim: KnownClaim | undefined,
): string | undefined {
  if (!claim) {
    const waits = `waiting for ephemeral volume controller to create the persistentvolumeclaim "${name}"`;
    return isOwn ? waits : `persistentvolumeclaim "${name}" not found`;
  }
  const { metadata, status } = claim.object;
  if (metadata.deletionTimestamp) return `persistentvolumeclaim "${name}" is being deleted`;
  if (isOwn && !metadata.ownerReferences?.some(({ uid }) => uid === pod.uid)) {
    return `PVC ${pod.namespace}/${name} was not created for the pod (pod is not owner)`;
  }
  return status?.phase === 'Lost' ? `persistentvolumeclaim "${name}" has lost its volume` : undefined;
}

/** Checks an unbound claim, which may be waiting for this pod as its first consumer. */
function unbound(claim: KnownClaim, storage: StorageTable, others: readonly User[]): Check {
  const { metadata, spec } = claim.object;
  if (spec?.volumeName || !isLate(claim, storage)) {
    return () => wontTake('pod has unbound immediate PersistentVolumeClaims');
  }
  const selected = storage.node(metadata.annotations?.[SELECTED_NODE] ?? '')?.name;
  const chosen = selected ?? others[0]?.node;
  return ({ name }) => (chosen === undefined || chosen === name ? undefined : wontTake(NOTHING_THERE));
}

/**
 * Checks the claims that wait for a first consumer. Each one that cannot be provisioned on the node needs its own
 * existing volume there.
 */
function findable({ claims }: Wanted, storage: StorageTable): Check | undefined {
  const keys = claims.map(({ key }) => key);
  const late = lateClaims(keys, storage).map((claim) => ({ claim, isMade: makingOf(claim, storage) }));
  if (late.length === 0) return undefined;
  return ({ name }) => {
    const node = storage.node(name);
    if (!node) return wontTake(NOTHING_THERE);
    const wanting = late.filter(({ isMade }) => !isMade(node));
    if (wanting.length === 0) return undefined;
    const chosen = choiceOn(
      node,
      late.map(({ claim }) => claim),
      storage,
    );
    return wanting.every(({ claim }) => chosen.has(claim.key)) ? undefined : wontTake(NOTHING_THERE);
  };
}

/** Returns a check for whether the claim's volume can be provisioned on a node. */
function makingOf({ object, failedOn }: KnownClaim, storage: StorageTable): (node: KnownNode) => boolean {
  const storageClass = storage.storageClass(object.spec?.storageClassName)!;
  const { provisioner } = storageClass;
  const source = makeable(object, provisioner, storage);
  if (typeof source === 'string') return () => false;
  return (node) =>
    source.isIn(node) &&
    !failedOn.includes(node.name) &&
    isServed(provisioner, node) &&
    isIn(storageClass, node);
}

const isServed = (provisioner: string, { provisioners }: KnownNode) =>
  provisioners.has(provisioner) || isService(provisioner);
