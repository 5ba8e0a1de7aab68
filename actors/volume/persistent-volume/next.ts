// Computes the next event for a volume from a host's view of its claim and of the nodes where it is attached. Pure.
import type { KnownVolume, StorageTable } from '../table.ts';
import { claimKey } from '../uses.ts';
import type { Attachment } from './attachments.ts';
import type { VolumeEvent } from './events.ts';
import { isElsewhere } from './object.ts';

type Told = Omit<Extract<VolumeEvent, { type: 'volume.look' | `volume.node${string}` }>, 'at'>;

/** Returns undefined when there is nothing to do. */
export function nextForVolume(volume: KnownVolume, table: StorageTable): Told | undefined {
  const { claimRef } = volume.object.spec ?? {};
  const key = claimKey(claimRef?.namespace, claimRef?.name);
  const news = ofNodes(volume, table, key);
  if (news || volume.state !== 'bound' || !claimRef?.uid) return news;
  const claim = table.claim(key);
  const isThere = claim?.object.metadata.uid === claimRef.uid;
  return isThere && !isElsewhere(claim.object.spec, volume.object) ? undefined : { type: 'volume.look' };
}

function ofNodes({ attachments }: KnownVolume, table: StorageTable, claim: string): Told | undefined {
  const held = Object.entries(attachments);
  const nodesWhere = (isMeant: (one: Attachment) => boolean) => [
    ...new Set(held.filter(([, one]) => isMeant(one)).map(([, { node }]) => node)),
  ];
  const out = nodesWhere(({ node }) => table.node(node)?.isOut === true);
  if (out.length > 0) return { type: 'volume.nodesGone', nodes: out } as Told;
  const deleted = nodesWhere(({ node, isLost }) => !isLost && !table.node(node));
  if (deleted.length > 0) return { type: 'volume.nodesDeleted', nodes: deleted } as Told;
  // Another machine may have taken over the Node. Only a pod that still exists there shows that it is the same machine.
  const isThere = (uid: string, node: string) =>
    table.node(node) !== undefined &&
    table.usersOf(claim).some((pod) => pod.uid === uid && pod.node === node);
  const former = held.filter(([uid, { node, isLost, since = Number.POSITIVE_INFINITY }]) => {
    const { heldAt = 0 } = table.node(node) ?? {};
    return !isLost && heldAt > since && !isThere(uid, node);
  });
  if (former.length > 0) {
    const [, { node }] = former[0]!;
    const pods = former.filter(([, one]) => one.node === node).map(([uid]) => uid);
    return { type: 'volume.nodeReplaced', node, pods } as Told;
  }
  const pods = held.filter(([uid, { node, isLost }]) => isLost && isThere(uid, node)).map(([uid]) => uid);
  return pods.length > 0 ? ({ type: 'volume.nodesBack', pods } as Told) : undefined;
}
