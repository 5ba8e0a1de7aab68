// Tracks which pods use a volume on which nodes, and whether the access modes allow another. Pure.

import type { VolumeAttach } from '../../../schemas/protocols/volume.ts';
import type { VolumeSpec } from '../../../schemas/volume/persistent-volume.ts';

export interface Attachment {
  readonly node: string;
  /** `namespace/name`. */
  readonly pod: string;
  readonly isReadOnly: boolean;
  /** Time of the attachment, in epoch milliseconds. */
  readonly since?: number;
  /** The Node was deleted before it detached the volume, so the computer may still be writing. */
  readonly isLost?: boolean;
  /** The attachment was lost because another computer took over the node's name. */
  readonly isReplaced?: boolean;
  /** The CSI node ID of the computer, if the volume's driver attaches volumes. */
  readonly machine?: string;
  /** The node needs a VolumeAttachment. */
  readonly needsAttacher?: boolean;
}

/** Time after which a volume is force-detached from a deleted Node, as in Kubernetes. */
export const FORCE_DETACH_MS = 360_000;

/** Attachments by pod UID. */
export type Attachments = Readonly<Record<string, Attachment>>;

/** Returns why the pod may not attach the volume, or undefined if it may. The pod's own attachment is ignored. */
export function attachRefusal(
  { accessModes = [] }: VolumeSpec,
  attachments: Attachments,
  { node, pod, isReadOnly }: VolumeAttach,
): string | undefined {
  const others = Object.entries(attachments)
    .filter(([uid]) => uid !== pod.uid)
    .map(([, attachment]) => attachment);
  if (accessModes.includes('ReadWriteMany')) return undefined;
  if (accessModes.includes('ReadWriteOncePod')) {
    if (others.length === 0) return undefined;
    const why = 'volume uses the ReadWriteOncePod access mode and is already in use by another pod';
    return `${why}${lostNodeSuffix(others)}`;
  }
  const isAllReadOnly = isReadOnly && others.every((other) => other.isReadOnly);
  if (accessModes.includes('ReadOnlyMany') && isAllReadOnly) return undefined;
  if (!accessModes.includes('ReadWriteOnce')) {
    return 'volume is read-only: its access mode is ReadOnlyMany';
  }
  const elsewhere = others.filter((other) => other.node !== node);
  if (elsewhere.length === 0) return undefined;
  const pods = elsewhere.map((other) => other.pod).sort();
  return `Multi-Attach error: volume is already used by pod(s) ${pods.join(', ')}${lostNodeSuffix(elsewhere)}`;
}

/** Returns the deleted or replaced nodes that have not detached the volume. */
export function lostNodes(attachments: Attachments): readonly string[] {
  const lost = Object.values(attachments).filter(({ isLost }) => isLost);
  return [...new Set(lost.map(({ node }) => node))];
}

function lostNodeSuffix(others: readonly Attachment[]): string {
  const lost = others.find(({ isLost }) => isLost);
  return lost ? ` of node "${lost.node}", which ${describeNodeLoss(lost)} and has not released it yet` : '';
}

export function describeNodeLoss({ isReplaced }: Pick<Attachment, 'isReplaced'>): string {
  return isReplaced ? 'was replaced by another machine' : 'was deleted';
}

export function withAttachment(
  attachments: Attachments,
  { node, pod, isReadOnly, machine, needsAttacher }: VolumeAttach,
  since: number,
): Attachments {
  const known = { node, pod: `${pod.namespace}/${pod.name}`, isReadOnly, since };
  const attachment = { ...known, ...(machine && { machine }), ...(needsAttacher && { needsAttacher }) };
  return { ...attachments, [pod.uid]: attachment };
}

/** Sets the lost and replaced flags on the selected attachments. */
export function markAttachments(
  attachments: Attachments,
  isSelected: (uid: string, attachment: Attachment) => boolean,
  mark: Pick<Attachment, 'isLost' | 'isReplaced'>,
): Attachments {
  return Object.fromEntries(
    Object.entries(attachments).map(([uid, one]) => [uid, isSelected(uid, one) ? { ...one, ...mark } : one]),
  );
}

/** Returns the CSI node IDs of these attachments. */
export function csiNodeIdsOf(attachments: Attachments): string[] {
  return Object.values(attachments).flatMap(({ machine }) => machine ?? []);
}

/** Returns the attachments without the selected ones. */
export function withoutAttachments(
  attachments: Attachments,
  isRemoved: (uid: string, attachment: Attachment) => boolean,
): Attachments {
  return Object.fromEntries(Object.entries(attachments).filter(([uid, one]) => !isRemoved(uid, one)));
}
