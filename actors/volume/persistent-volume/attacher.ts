// The VolumeAttachments through which a driver's external attacher attaches a volume. A node has one while any of its
// pods needs it. The volume commits its decision to detach before it deletes the object, so that it never tells a node
// that the volume is attached while a deletion is in flight. Pure.
import { sha256 } from '../../../messaging/system/digest.ts';
import { sameJson } from '../../../schemas/json.ts';
import type { PersistentVolume } from '../../../schemas/volume/persistent-volume.ts';
import { STORAGE_API } from '../../../schemas/volume/storage-class.ts';
import type { VolumeAttachment } from '../../../schemas/volume/volume-attachment.ts';
import type { Attachments } from './attachments.ts';
import type { AttacherStates } from './events.ts';

export interface AttacherContext {
  readonly object: PersistentVolume;
  readonly attachments: Attachments;
  /** The volume's VolumeAttachments, by node. */
  readonly attacherStates?: AttacherStates;
}

export interface AttacherWork {
  readonly create: readonly string[];
  readonly remove: readonly { readonly node: string; readonly uid: string }[];
}

/** Kubernetes' name for the object. */
export function attachmentNameOf({ spec }: PersistentVolume, node: string): string {
  return `csi-${sha256(`${spec?.csi?.volumeHandle}${spec?.csi?.driver}${node}`)}`;
}

export function buildAttachment(volume: PersistentVolume, nodeName: string): VolumeAttachment {
  const source = { persistentVolumeName: volume.metadata.name };
  return {
    apiVersion: STORAGE_API,
    kind: 'VolumeAttachment',
    metadata: { name: attachmentNameOf(volume, nodeName) },
    spec: { attacher: volume.spec!.csi!.driver, nodeName, source },
  };
}

function wantedNodes({ object, attachments }: AttacherContext): string[] {
  const wanted = Object.values(attachments).filter(({ needsAttacher }) => needsAttacher && object.spec?.csi);
  return [...new Set(wanted.map(({ node }) => node))];
}

/** Reads the states from the stored objects. Objects with other names were not created by Troupe. */
export function observeAttachments(
  volume: PersistentVolume,
  objects: readonly VolumeAttachment[],
): AttacherStates {
  const own = objects.filter(
    ({ metadata, spec }) => metadata.name === attachmentNameOf(volume, spec!.nodeName),
  );
  return Object.fromEntries(
    own.map(({ metadata, spec, status = {} }) => {
      const isDeleted = metadata.deletionTimestamp !== undefined;
      const error = (isDeleted ? status.detachError : status.attachError)?.message;
      const attached = status.attached && { publishContext: status.attachmentMetadata ?? {} };
      return [spec!.nodeName, { uid: metadata.uid!, isDeleted, ...attached, ...(error && { error }) }];
    }),
  );
}

/** Marks the objects that no pod needs. The mark stays, even if a pod arrives before the object is gone. */
export function nextAttacherStates(context: AttacherContext, observed: AttacherStates): AttacherStates {
  const wanted = wantedNodes(context);
  return Object.fromEntries(
    Object.entries(observed).map(([node, state]) => {
      const before = context.attacherStates?.[node];
      const isDetaching =
        !wanted.includes(node) || (before?.uid === state.uid && before.isDetaching === true);
      return [node, { ...state, isDetaching }];
    }),
  );
}

/** A volume for one node is attached only after it was detached from all others. */
function blockingNode({ object, attacherStates = {} }: AttacherContext, node: string): string | undefined {
  const isShared = object.spec?.accessModes?.some((mode) => mode.endsWith('Many'));
  return isShared ? undefined : Object.keys(attacherStates).find((other) => other !== node);
}

export function attacherWork(context: AttacherContext): AttacherWork {
  const { attacherStates: states = {} } = context;
  return {
    create: wantedNodes(context).filter(
      (node) => !Object.hasOwn(states, node) && !blockingNode(context, node),
    ),
    remove: Object.entries(states)
      .filter(([, { isDetaching, isDeleted }]) => isDetaching && !isDeleted)
      .map(([node, { uid }]) => ({ node, uid })),
  };
}

export function needsAttacherStep(context: AttacherContext, observed: AttacherStates): boolean {
  const attacherStates = nextAttacherStates(context, observed);
  const { create, remove } = attacherWork({ ...context, attacherStates });
  return create.length + remove.length > 0 || !sameJson(attacherStates, context.attacherStates ?? {});
}

/** The part of the reply to a node that tells it whether it may stage the volume. */
export function attacherAnswer(
  context: AttacherContext,
  node: string,
): { publishContext: Record<string, string> } | { pending: string } {
  const { object, attacherStates: states = {} } = context;
  const at = Object.hasOwn(states, node) ? node : (blockingNode(context, node) ?? node);
  const { publishContext, isDetaching, isDeleted, error } = (Object.hasOwn(states, at) && states[at]) || {};
  const isLeaving = at !== node || isDetaching || isDeleted;
  if (publishContext && !isLeaving) return { publishContext };
  const step = isLeaving ? `detach it from node "${at}"` : 'attach it';
  const attacher = `the external attacher of ${object.spec?.csi?.driver}`;
  const pending = `waiting for ${attacher} to ${step} (VolumeAttachment ${attachmentNameOf(object, at)})`;
  return { pending: error ? `${pending}: ${error}` : pending };
}
