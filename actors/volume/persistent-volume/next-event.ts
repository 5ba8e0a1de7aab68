// Computes the next event for a volume from a host's view of its claim and of the nodes where it is attached. Pure.
//
// Events: `volume.look` verifies the claim in the store, `volume.nodesGone` reports nodes that are out of service, and
// `volume.nodesBack` recreated ones.

import type { Unstamped } from '../../resources/index.ts';
import { claimKey } from '../pod-claims.ts';
import type { CachedVolume, StorageTable } from '../table.ts';
import { needsAttacherStep, observeAttachments } from './attacher.ts';
import type { Attachment } from './attachments.ts';
import type { VolumeEvent } from './events.ts';
import { isClaimBoundElsewhere } from './object.ts';

type NextEvent = Unstamped<
  Extract<VolumeEvent, { type: 'volume.look' | 'volume.attachmentsObserved' | `volume.node${string}` }>
>;

/** Returns undefined when there is nothing to do. */
export function nextVolumeEvent(volume: CachedVolume, table: StorageTable): NextEvent | undefined {
  const { claimRef } = volume.object.spec ?? {};
  const key = claimKey(claimRef?.namespace, claimRef?.name);
  const nodeEvent = nextNodeEvent(volume, table, key) ?? nextAttacherEvent(volume, table);
  if (nodeEvent || volume.state !== 'bound' || !claimRef?.uid) return nodeEvent;
  const claim = table.claim(key);
  const exists = claim?.object.metadata.uid === claimRef.uid;
  return exists && !isClaimBoundElsewhere(claim.object.spec, volume.object)
    ? undefined
    : { type: 'volume.look' };
}

function nextAttacherEvent(volume: CachedVolume, { csi }: StorageTable): NextEvent | undefined {
  const observed = observeAttachments(volume.object, csi.attachmentsOf(volume.object.metadata.name));
  return needsAttacherStep(volume, observed) ? { type: 'volume.attachmentsObserved', observed } : undefined;
}

function nextNodeEvent(
  { attachments }: CachedVolume,
  table: StorageTable,
  claim: string,
): NextEvent | undefined {
  const entries = Object.entries(attachments);
  const nodesWhere = (predicate: (one: Attachment) => boolean) => [
    ...new Set(entries.filter(([, one]) => predicate(one)).map(([, { node }]) => node)),
  ];
  const outOfService = nodesWhere(({ node }) => table.node(node)?.isOutOfService === true);
  if (outOfService.length > 0) return { type: 'volume.nodesGone', nodes: outOfService };
  const deleted = nodesWhere(({ node, isLost }) => !isLost && !table.node(node));
  if (deleted.length > 0) return { type: 'volume.nodesDeleted', nodes: deleted };
  // Another computer may have taken over the Node. Only a pod that still exists there shows that it is the same
  // computer.
  const exists = (uid: string, node: string) =>
    table.node(node) !== undefined &&
    table.usersOf(claim).some((pod) => pod.uid === uid && pod.node === node);
  const replaced = entries.filter(([uid, { node, isLost, since = Number.POSITIVE_INFINITY }]) => {
    const { registeredAt = 0 } = table.node(node) ?? {};
    return !isLost && registeredAt > since && !exists(uid, node);
  });
  if (replaced.length > 0) {
    const [, { node }] = replaced[0]!;
    const pods = replaced.filter(([, one]) => one.node === node).map(([uid]) => uid);
    return { type: 'volume.nodeReplaced', node, pods };
  }
  const pods = entries.filter(([uid, { node, isLost }]) => isLost && exists(uid, node)).map(([uid]) => uid);
  return pods.length > 0 ? { type: 'volume.nodesBack', pods } : undefined;
}
