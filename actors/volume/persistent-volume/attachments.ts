// Which pods have a volume, on which nodes, and whether one more may: Kubernetes' VolumeAttachment and access modes.
// Pure.

import type { VolumeAttach } from '../../../schemas/protocols/volume.ts';
import type { VolumeSpec } from '../../../schemas/volume/persistent-volume.ts';

export interface Attachment {
  readonly node: string;
  /** `namespace/name`. */
  readonly pod: string;
  readonly isReadOnly: boolean;
  /** Epoch milliseconds. */
  readonly since?: number;
  /** Its Node was deleted, and has not given the volume back: the machine may be writing still. */
  readonly isLost?: boolean;
  /** So it is with a machine whose name another one has taken. */
  readonly isReplaced?: boolean;
  /** What the volume's driver calls the machine, if it attaches volumes. */
  readonly machine?: string;
}

/** What the machine of a deleted Node has is given up after this, as in Kubernetes. */
export const DETACH_WITHIN_MS = 360_000;

/** By the uid of the pod. */
export type Attachments = Readonly<Record<string, Attachment>>;

/** Why the pod may not have it; undefined when it may. One that has it already has it still. */
export function refusalOf(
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
    return `${why}${lostWords(others)}`;
  }
  const isOnlyRead = isReadOnly && others.every((other) => other.isReadOnly);
  if (accessModes.includes('ReadOnlyMany') && isOnlyRead) return undefined;
  if (!accessModes.includes('ReadWriteOnce')) {
    return 'volume is read-only: its access mode is ReadOnlyMany';
  }
  const elsewhere = others.filter((other) => other.node !== node);
  if (elsewhere.length === 0) return undefined;
  const pods = elsewhere.map((other) => other.pod).sort();
  return `Multi-Attach error: volume is already used by pod(s) ${pods.join(', ')}${lostWords(elsewhere)}`;
}

/** Nodes without their machines that have not given it back. */
export function lostNodes(attachments: Attachments): readonly string[] {
  const lost = Object.values(attachments).filter(({ isLost }) => isLost);
  return [...new Set(lost.map(({ node }) => node))];
}

function lostWords(others: readonly Attachment[]): string {
  const lost = others.find(({ isLost }) => isLost);
  return lost ? ` of node "${lost.node}", which ${fateOf(lost)} and has not released it yet` : '';
}

export function fateOf({ isReplaced }: Pick<Attachment, 'isReplaced'>): string {
  return isReplaced ? 'was replaced by another machine' : 'was deleted';
}

export function attached(
  attachments: Attachments,
  { node, pod, isReadOnly, machine }: VolumeAttach,
  since: number,
): Attachments {
  const known = { node, pod: `${pod.namespace}/${pod.name}`, isReadOnly, since };
  const attachment = { ...known, ...(machine && { machine }) };
  return { ...attachments, [pod.uid]: attachment };
}

/** Of some it is known by now whether their Nodes were deleted. */
export function marked(
  attachments: Attachments,
  isMeant: (uid: string, attachment: Attachment) => boolean,
  mark: Pick<Attachment, 'isLost' | 'isReplaced'>,
): Attachments {
  return Object.fromEntries(
    Object.entries(attachments).map(([uid, one]) => [uid, isMeant(uid, one) ? { ...one, ...mark } : one]),
  );
}

/** What drivers call the machines of these attachments. */
export function machinesOf(attachments: Attachments): string[] {
  return Object.values(attachments).flatMap(({ machine }) => machine ?? []);
}

/** What is left when these are given up. */
export function without(
  attachments: Attachments,
  isGivenUp: (uid: string, attachment: Attachment) => boolean,
): Attachments {
  return Object.fromEntries(Object.entries(attachments).filter(([uid, one]) => !isGivenUp(uid, one)));
}
