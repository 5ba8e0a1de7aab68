// State machine of a PersistentVolume. It binds to one claim and attaches to as many pods as its access modes allow.
// When its claim is deleted, it retains or deletes its data according to the reclaim policy. Pure.
//
// Events: `volume.claim` requests a binding. `volume.look` verifies the claim in the store, with the result
// `volume.kept` (it exists), `volume.unwanted` (it never used this volume) or `volume.released`. `volume.stuck` reports
// a failed deletion, which the delay `again` retries. `volume.nodesGone` reports nodes that are out of service, and
// `volume.nodesBack` recreated ones. In `volume.attach`, `takenFrom` lists the lost nodes from which the driver has
// detached the volume.

import { assign, enqueueActions, setup } from 'xstate';
import { backOff } from '../../../schemas/back-off.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { type EventDetails, effect } from '../../machines/index.ts';
import { eventOf, kernelEffect, type Unstamped } from '../../resources/index.ts';
import {
  isBeingDeleted,
  isProtectedBy,
  releaseProtection,
  VOLUME_PROTECTION,
  withProtection,
} from '../finalizers.ts';
import { volumeMismatch } from '../fit.ts';
import { type AttacherContext, type AttacherWork, attacherWork, nextAttacherStates } from './attacher.ts';
import {
  type Attachment,
  attachRefusal,
  csiNodeIdsOf,
  describeNodeLoss,
  FORCE_DETACH_MS,
  lostNodes,
  markAttachments,
  withAttachment,
  withoutAttachments,
} from './attachments.ts';
import type { VolumeEvent } from './events.ts';
import { expandedTo, PROVISIONED_BY, volumeSpecOf, withClaimRef, withoutClaimRef } from './object.ts';

export interface VolumeContext extends AttacherContext {
  /** An external provisioner deletes the backing storage. */
  readonly isDelegated?: boolean;
  /** CSI node IDs of force-detached nodes, on which the driver may still consider the volume attached. */
  readonly forceDetachedNodeIds?: readonly string[];
  /** Consecutive failed attempts to delete the backing storage. */
  readonly attempts: number;
  /** The last deletion error. */
  readonly deletionError?: string;
}

type Event<Type extends VolumeEvent['type']> = Extract<VolumeEvent, { type: Type }>;

/** Returns why the claim cannot bind the volume, or undefined if it can or is already bound. */
export function volumeBindRefusal(
  volume: KubeObject,
  { claim, spec }: Unstamped<Event<'volume.claim'>>,
): string | undefined {
  const { claimRef } = volumeSpecOf(volume);
  const isNamed = claimRef?.namespace === claim.namespace && claimRef.name === claim.name;
  if (isNamed && claimRef?.uid === claim.uid) return undefined;
  if (claimRef?.name && (!isNamed || claimRef.uid)) {
    return `volume "${volume.metadata.name}" already bound to a different claim.`;
  }
  if (isBeingDeleted(volume)) return `volume "${volume.metadata.name}" is being deleted`;
  return volumeMismatch(volumeSpecOf(volume), spec);
}

const isProvisioned = ({ metadata }: KubeObject) => metadata.annotations?.[PROVISIONED_BY] !== undefined;

/** Removes the selected attachments. A node that still has the volume for another pod does not count as lost. */
function forceDetach(context: VolumeContext, isSelected: (one: Attachment) => boolean) {
  const attachments = withoutAttachments(context.attachments, (_pod, one) => isSelected(one));
  const machines = [...(context.forceDetachedNodeIds ?? []), ...csiNodeIdsOf(context.attachments)];
  const left = csiNodeIdsOf(attachments);
  return { attachments, forceDetachedNodeIds: [...new Set(machines)].filter((one) => !left.includes(one)) };
}

const deleteFailedEvent = ({ event }: { event: VolumeEvent }): EventDetails => {
  const { message } = eventOf(event, 'volume.stuck');
  return { type: 'Warning', reason: 'VolumeFailedDelete', message };
};

const nodeLostEvent = (nodes: readonly string[], isReplaced: boolean): EventDetails => ({
  type: 'Warning',
  reason: isReplaced ? 'NodeReplaced' : 'NodeDeleted',
  message:
    `Node ${nodes.join(', ')} ${describeNodeLoss({ isReplaced })} while its pods were using the volume: waiting ` +
    `up to ${FORCE_DETACH_MS / 60_000} minutes for the machine to release it`,
});
const forcedDetachEvent = ({ attachments }: VolumeContext): EventDetails => {
  const isReplaced = Object.values(attachments).some((one) => one.isLost && one.isReplaced);
  const nodes = lostNodes(attachments).join(', ');
  const message =
    `Node ${nodes} ${describeNodeLoss({ isReplaced })} and did not release the ` +
    'volume: it is now available to other nodes';
  return { type: 'Warning', reason: 'ForcedDetach', message };
};

export const volumeMachine = setup({
  types: { context: {} as VolumeContext, events: {} as VolumeEvent, tags: {} as 'settled' },
  actions: {
    verify: effect(),
    remove: effect<{ forceDetachedNodeIds: readonly string[] }>(),
    syncAttachments: effect<AttacherWork>(),
    storeAttacherStates: assign({
      attacherStates: ({ context, event }) =>
        nextAttacherStates(context, eventOf(event, 'volume.attachmentsObserved').observed),
    }),
    markDelegated: assign({ isDelegated: true, deletionError: undefined }),
    note: effect<EventDetails>(),
    announce: effect<{ fact: string }>(),
    protect: assign({ object: ({ context }) => withProtection(VOLUME_PROTECTION, context.object) }),
    unprotect: assign({
      object: ({ context, event }) => releaseProtection(VOLUME_PROTECTION, context.object, event.at),
    }),
    bind: assign({
      object: ({ context, event }) => withClaimRef(context.object, eventOf(event, 'volume.claim').claim),
    }),
    unbind: assign({ object: ({ context }) => withoutClaimRef(context.object) }),
    attach: assign({
      attachments: ({ context, event }) =>
        withAttachment(context.attachments, eventOf(event, 'volume.attach'), event.at),
      forceDetachedNodeIds: ({ context: { forceDetachedNodeIds = [] }, event }) => {
        const { machine, takenFrom = [] } = eventOf(event, 'volume.attach');
        return forceDetachedNodeIds.filter((one) => one !== machine && !takenFrom.includes(one));
      },
    }),
    detach: assign({
      attachments: ({ context, event }) => {
        const { node, uid } = eventOf(event, 'volume.detach');
        return withoutAttachments(context.attachments, (pod, one) => pod === uid && one.node === node);
      },
    }),
    detachOutOfService: assign(({ context, event }) => {
      const { nodes } = eventOf(event, 'volume.nodesGone');
      return forceDetach(context, ({ node }) => nodes.includes(node));
    }),
    /** Restarts the force-detach timer for each lost Node, so that the last one also gets the full period. */
    markNodesLost: enqueueActions(({ context, event, enqueue }) => {
      const lost = eventOf(event, 'volume.nodesDeleted', 'volume.nodeReplaced');
      const isReplaced = lost.type === 'volume.nodeReplaced';
      const nodes = isReplaced ? [lost.node] : lost.nodes;
      const isSelected = (pod: string, { node }: Attachment) =>
        nodes.includes(node) && (!isReplaced || lost.pods.includes(pod));
      enqueue.assign({
        attachments: markAttachments(context.attachments, isSelected, { isLost: true, isReplaced }),
      });
      enqueue(kernelEffect({ type: 'note', params: nodeLostEvent(nodes, isReplaced) }));
      enqueue.raise({ type: 'detach.due', at: event.at }, { id: 'detach.due', delay: FORCE_DETACH_MS });
    }),
    markNodesBack: assign({
      attachments: ({ context, event }) => {
        const { pods } = eventOf(event, 'volume.nodesBack');
        return markAttachments(context.attachments, (pod) => pods.includes(pod), { isLost: false });
      },
    }),
    detachLost: assign(({ context }) => forceDetach(context, ({ isLost }) => isLost === true)),
    storeCapacity: assign({
      object: ({ context: { object }, event }) => {
        const { sizeBytes, isNodeExpansionDeferred } = eventOf(event, 'volume.grown');
        return expandedTo(object, sizeBytes, isNodeExpansionDeferred);
      },
    }),
    recordError: assign({
      deletionError: ({ event }) => eventOf(event, 'volume.stuck').message,
      isDelegated: undefined,
    }),
    countAttempt: assign({ attempts: ({ context }) => context.attempts + 1 }),
    resetAttempts: assign({ attempts: 0, deletionError: undefined }),
  },
  guards: {
    hasLostNodes: ({ context }) => lostNodes(context.attachments).length > 0,
    hasClaim: ({ context }) => Boolean(volumeSpecOf(context.object).claimRef?.uid),
    isFree: ({ context: { object } }) => !volumeSpecOf(object).claimRef?.uid && !isBeingDeleted(object),
    /** The volume has no claim and is terminating. */
    isAbandoned: ({ context: { object } }) => !volumeSpecOf(object).claimRef?.uid && isBeingDeleted(object),
    isProvisioned: ({ context }) => isProvisioned(context.object),
    canBind: ({ context, event }) =>
      volumeBindRefusal(context.object, eventOf(event, 'volume.claim')) === undefined,
    mayAttach: ({ context, event }) =>
      attachRefusal(volumeSpecOf(context.object), context.attachments, eventOf(event, 'volume.attach')) ===
      undefined,
    isAttached: ({ context, event }) => {
      const { node, uid } = eventOf(event, 'volume.detach');
      return context.attachments[uid]?.node === node;
    },
    /** The reclaim policy is Delete, and the volume is not attached. */
    shouldDelete: ({ context: { object, attachments, attacherStates } }) =>
      volumeSpecOf(object).persistentVolumeReclaimPolicy === 'Delete' &&
      Object.keys({ ...attachments, ...attacherStates }).length === 0,
    /** The provisioner's own finalizer keeps the object until the storage is deleted. */
    isDeletedByProvisioner: ({ context }) => context.isDelegated === true && isBeingDeleted(context.object),
    shouldRetain: ({ context }) => volumeSpecOf(context.object).persistentVolumeReclaimPolicy !== 'Delete',
    isDeletedWithRetain: ({ context: { object } }) =>
      isBeingDeleted(object) && volumeSpecOf(object).persistentVolumeReclaimPolicy !== 'Delete',
    /** The user deleted a statically provisioned volume, whose backing storage no provisioner can delete. */
    isUndeletableStatic: ({ context: { object, deletionError } }) =>
      isBeingDeleted(object) && deletionError !== undefined && !isProvisioned(object),
    isForced: ({ context }) =>
      isBeingDeleted(context.object) && !isProtectedBy(VOLUME_PROTECTION, context.object),
    isNewError: ({ context, event }) => eventOf(event, 'volume.stuck').message !== context.deletionError,
  },
  delays: { again: ({ context }) => backOff(context.attempts, 1_000, 300_000) },
}).createMachine({
  id: 'persistentvolume',
  context: { object: { metadata: {} } as KubeObject, attachments: {}, attempts: 0 },
  initial: 'available',
  on: {
    // Removing the finalizer forces the deletion, even if the backing storage remains.
    'object.changed': [{ guard: 'isForced', target: '.gone' }, { actions: 'protect' }],
    'object.created': { actions: 'protect' },
    'object.deleted': { actions: 'protect' },
    'volume.detach': { guard: 'isAttached', actions: 'detach' },
    'volume.attachmentsObserved': {
      actions: [
        'storeAttacherStates',
        { type: 'syncAttachments', params: ({ context }) => attacherWork(context) },
      ],
    },
    'volume.nodesGone': { actions: 'detachOutOfService' },
    'volume.nodesDeleted': { actions: 'markNodesLost' },
    'volume.nodeReplaced': { actions: 'markNodesLost' },
    'volume.nodesBack': { actions: 'markNodesBack' },
    'detach.due': {
      guard: 'hasLostNodes',
      actions: [{ type: 'note', params: ({ context }) => forcedDetachEvent(context) }, 'detachLost'],
    },
  },
  states: {
    available: {
      tags: 'settled',
      always: [
        { guard: 'hasClaim', target: 'bound' },
        { guard: 'isDeletedWithRetain', target: 'gone' },
      ],
      on: {
        'volume.claim': { guard: 'canBind', target: 'bound', actions: 'bind' },
        // Deleting an unclaimed volume reclaims its storage only if it was dynamically provisioned.
        'object.deleted': [{ guard: 'isProvisioned', target: 'released' }, { target: 'gone' }],
      },
    },
    bound: {
      tags: 'settled',
      always: [
        { guard: 'isFree', target: 'available' },
        { guard: 'isAbandoned', target: 'released' },
      ],
      on: {
        'volume.look': 'verifying',
        'volume.attach': { guard: 'mayAttach', actions: 'attach' },
        'volume.grown': { actions: 'storeCapacity' },
      },
    },
    // The view may lag, so data is deleted only after the store confirms that the claim is gone.
    verifying: {
      entry: 'verify',
      after: { 5000: { target: 'verifying', reenter: true } },
      on: {
        'volume.kept': 'bound',
        'volume.unwanted': [
          { guard: 'isProvisioned', target: 'released' },
          { target: 'available', actions: 'unbind' },
        ],
        'volume.released': {
          target: 'released',
          actions: { type: 'announce', params: { fact: 'released' } },
        },
      },
    },
    released: {
      tags: 'settled',
      always: [
        { guard: 'shouldDelete', target: 'removing', actions: 'resetAttempts' },
        { guard: 'isDeletedWithRetain', target: 'gone' },
        { guard: 'isFree', target: 'available' },
      ],
    },
    removing: {
      entry: {
        type: 'remove',
        params: ({ context: { forceDetachedNodeIds = [] } }) => ({ forceDetachedNodeIds }),
      },
      always: [
        { guard: 'shouldRetain', target: 'released', actions: 'resetAttempts' },
        { guard: 'isUndeletableStatic', target: 'gone' },
        { guard: 'isDeletedByProvisioner', target: 'gone' },
      ],
      after: { again: { target: 'removing', reenter: true, actions: 'countAttempt' } },
      on: {
        'volume.removed': 'gone',
        'volume.delegated': { actions: 'markDelegated' },
        'volume.stuck': {
          guard: 'isNewError',
          actions: [{ type: 'note', params: deleteFailedEvent }, 'recordError'],
        },
      },
    },
    gone: { entry: 'unprotect', type: 'final' },
  },
});
