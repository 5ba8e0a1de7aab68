// The decisions of a PersistentVolume: it gives itself to one claim, to as many pods as its access modes allow, and
// when its claim is gone keeps its data or has it removed. It never touches the world.

import { assign, enqueueActions, setup } from 'xstate';
import { backOff } from '../../../schemas/back-off.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { ClaimSpec } from '../../../schemas/volume/claim-spec.ts';
import type { PersistentVolume } from '../../../schemas/volume/persistent-volume.ts';
import type { Occurrence } from '../../kernel/registry/definition.ts';
import { effect, eventOf, kernelEffect } from '../../kernel/registry/machine-types.ts';
import { isEnding, isProtectedBy, letGo, protectedBy, VOLUME_PROTECTION } from '../finalizers.ts';
import { mismatch } from '../fit.ts';
import {
  type Attachment,
  type Attachments,
  attached,
  DETACH_WITHIN_MS,
  fateOf,
  lostNodes,
  machinesOf,
  marked,
  refusalOf,
  without,
} from './attachments.ts';
import type { VolumeEvent } from './events.ts';
import { boundTo, expandedTo, PROVISIONED_BY, specOf, withoutClaim } from './object.ts';

export interface VolumeContext {
  readonly object: PersistentVolume;
  readonly attachments: Attachments;
  /** Given up with the volume, which their driver may think to be there still; in the driver's words. */
  readonly lostMachines?: readonly string[];
  /** Failed attempts in a row to remove it. */
  readonly attempts: number;
  /** Why it could not be removed. */
  readonly trouble?: string;
}

type Event<Type extends VolumeEvent['type']> = Extract<VolumeEvent, { type: Type }>;

/** Why a claim cannot have the volume; undefined when it can, or has it. */
export function refusalFor(volume: KubeObject, { claim, spec }: Event<'volume.claim'>): string | undefined {
  const { claimRef } = specOf(volume);
  const isNamed = claimRef?.namespace === claim.namespace && claimRef.name === claim.name;
  if (isNamed && claimRef?.uid === claim.uid) return undefined;
  if (claimRef?.name && (!isNamed || claimRef.uid)) {
    return `volume "${volume.metadata.name}" already bound to a different claim.`;
  }
  if (isEnding(volume)) return `volume "${volume.metadata.name}" is being deleted`;
  return mismatch(specOf(volume), spec as ClaimSpec);
}

const isProvisioned = ({ metadata }: KubeObject) => metadata.annotations?.[PROVISIONED_BY] !== undefined;

/** Without these attachments. A machine that has it for another pod is not lost. */
function givenUp(context: VolumeContext, isMeant: (one: Attachment) => boolean) {
  const attachments = without(context.attachments, (_pod, one) => isMeant(one));
  const machines = [...(context.lostMachines ?? []), ...machinesOf(context.attachments)];
  const left = machinesOf(attachments);
  return { attachments, lostMachines: [...new Set(machines)].filter((one) => !left.includes(one)) };
}

const failed = ({ event }: { event: VolumeEvent }): Occurrence => {
  const { message } = eventOf(event, 'volume.stuck');
  return { type: 'Warning', reason: 'VolumeFailedDelete', message };
};

const lostWords = (nodes: readonly string[], isReplaced: boolean): Occurrence => ({
  type: 'Warning',
  reason: isReplaced ? 'NodeReplaced' : 'NodeDeleted',
  message:
    `Node ${nodes.join(', ')} ${fateOf({ isReplaced })} while its pods were using the volume: waiting ` +
    `up to ${DETACH_WITHIN_MS / 60_000} minutes for the machine to release it`,
});
const givenUpWords = ({ attachments }: VolumeContext): Occurrence => {
  const isReplaced = Object.values(attachments).some((one) => one.isLost && one.isReplaced);
  const nodes = lostNodes(attachments).join(', ');
  const message =
    `Node ${nodes} ${fateOf({ isReplaced })} and did not release the ` +
    'volume: it is now available to other nodes';
  return { type: 'Warning', reason: 'ForcedDetach', message };
};

export const volumeMachine = setup({
  types: { context: {} as VolumeContext, events: {} as VolumeEvent, tags: {} as 'settled' },
  actions: {
    verify: effect(),
    remove: effect<{ lostMachines: readonly string[] }>(),
    note: effect<Occurrence>(),
    announce: effect<{ fact: string }>(),
    protect: assign({ object: ({ context }) => protectedBy(VOLUME_PROTECTION, context.object) }),
    letGo: assign({ object: ({ context, event }) => letGo(VOLUME_PROTECTION, context.object, event.at) }),
    bind: assign({
      object: ({ context, event }) => boundTo(context.object, eventOf(event, 'volume.claim').claim),
    }),
    unbind: assign({ object: ({ context }) => withoutClaim(context.object) }),
    attach: assign({
      attachments: ({ context, event }) =>
        attached(context.attachments, eventOf(event, 'volume.attach'), event.at),
      lostMachines: ({ context: { lostMachines = [] }, event }) => {
        const { machine, takenFrom = [] } = eventOf(event, 'volume.attach');
        return lostMachines.filter((one) => one !== machine && !takenFrom.includes(one));
      },
    }),
    detach: assign({
      attachments: ({ context, event }) => {
        const { node, uid } = eventOf(event, 'volume.detach');
        return without(context.attachments, (pod, one) => pod === uid && one.node === node);
      },
    }),
    giveUp: assign(({ context, event }) => {
      const { nodes } = eventOf(event, 'volume.nodesGone');
      return givenUp(context, ({ node }) => nodes.includes(node));
    }),
    /** Begun anew with each Node: the machine that was lost last has its time, too. */
    loseNodes: enqueueActions(({ context, event, enqueue }) => {
      const lost = eventOf(event, 'volume.nodesDeleted', 'volume.nodeReplaced');
      const isReplaced = lost.type === 'volume.nodeReplaced';
      const nodes = isReplaced ? [lost.node] : lost.nodes;
      const isMeant = (pod: string, { node }: Attachment) =>
        nodes.includes(node) && (!isReplaced || lost.pods.includes(pod));
      enqueue.assign({ attachments: marked(context.attachments, isMeant, { isLost: true, isReplaced }) });
      enqueue(kernelEffect({ type: 'note', params: lostWords(nodes, isReplaced) }));
      enqueue.raise({ type: 'detach.due', at: event.at }, { id: 'detach.due', delay: DETACH_WITHIN_MS });
    }),
    findPods: assign({
      attachments: ({ context, event }) => {
        const { pods } = eventOf(event, 'volume.nodesBack');
        return marked(context.attachments, (pod) => pods.includes(pod), { isLost: false });
      },
    }),
    giveUpLost: assign(({ context }) => givenUp(context, ({ isLost }) => isLost === true)),
    grow: assign({
      object: ({ context: { object }, event }) => {
        const { sizeBytes, isNodeExpansionDeferred } = eventOf(event, 'volume.grown');
        return expandedTo(object, sizeBytes, isNodeExpansionDeferred);
      },
    }),
    stumble: assign({ trouble: ({ event }) => eventOf(event, 'volume.stuck').message }),
    tryAgain: assign({ attempts: ({ context }) => context.attempts + 1 }),
    restart: assign({ attempts: 0, trouble: undefined }),
  },
  guards: {
    hasLost: ({ context }) => lostNodes(context.attachments).length > 0,
    hasClaim: ({ context }) => Boolean(specOf(context.object).claimRef?.uid),
    isFree: ({ context: { object } }) => !specOf(object).claimRef?.uid && !isEnding(object),
    /** Nobody's any more, and on its way out. */
    isAbandoned: ({ context: { object } }) => !specOf(object).claimRef?.uid && isEnding(object),
    isProvisioned: ({ context }) => isProvisioned(context.object),
    mayHave: ({ context, event }) => refusalFor(context.object, eventOf(event, 'volume.claim')) === undefined,
    mayAttach: ({ context, event }) =>
      refusalOf(specOf(context.object), context.attachments, eventOf(event, 'volume.attach')) === undefined,
    isAttached: ({ context, event }) => {
      const { node, uid } = eventOf(event, 'volume.detach');
      return context.attachments[uid]?.node === node;
    },
    /** Its data is to go with it, and nobody uses it any more. */
    isToRemove: ({ context: { object, attachments } }) =>
      specOf(object).persistentVolumeReclaimPolicy === 'Delete' && Object.keys(attachments).length === 0,
    isToKeep: ({ context }) => specOf(context.object).persistentVolumeReclaimPolicy !== 'Delete',
    isLeaving: ({ context: { object } }) =>
      isEnding(object) && specOf(object).persistentVolumeReclaimPolicy !== 'Delete',
    /** Nobody can remove what a user has made, and the user wants the object gone. */
    isLeftAlone: ({ context: { object, trouble } }) =>
      isEnding(object) && trouble !== undefined && !isProvisioned(object),
    isForced: ({ context }) => isEnding(context.object) && !isProtectedBy(VOLUME_PROTECTION, context.object),
    isNewTrouble: ({ context, event }) => eventOf(event, 'volume.stuck').message !== context.trouble,
  },
  delays: { again: ({ context }) => backOff(context.attempts, 1_000, 300_000) },
}).createMachine({
  id: 'persistentvolume',
  context: { object: { metadata: {} } as KubeObject, attachments: {}, attempts: 0 },
  initial: 'available',
  on: {
    // Whoever takes the finalizer away wants the object gone, whatever becomes of what it stands for.
    'object.changed': [{ guard: 'isForced', target: '.gone' }, { actions: 'protect' }],
    'object.created': { actions: 'protect' },
    'object.deleted': { actions: 'protect' },
    'volume.detach': { guard: 'isAttached', actions: 'detach' },
    'volume.nodesGone': { actions: 'giveUp' },
    'volume.nodesDeleted': { actions: 'loseNodes' },
    'volume.nodeReplaced': { actions: 'loseNodes' },
    'volume.nodesBack': { actions: 'findPods' },
    'detach.due': {
      guard: 'hasLost',
      actions: [{ type: 'note', params: ({ context }) => givenUpWords(context) }, 'giveUpLost'],
    },
  },
  states: {
    available: {
      tags: 'settled',
      always: [
        { guard: 'hasClaim', target: 'bound' },
        { guard: 'isLeaving', target: 'gone' },
      ],
      on: {
        'volume.claim': { guard: 'mayHave', target: 'bound', actions: 'bind' },
        // What somebody else has made is not removed with an object that nobody has claimed.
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
        'volume.grown': { actions: 'grow' },
      },
    },
    // What this host sees may be behind: data goes only when the store itself says that the claim is gone.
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
        { guard: 'isToRemove', target: 'removing', actions: 'restart' },
        { guard: 'isLeaving', target: 'gone' },
        { guard: 'isFree', target: 'available' },
      ],
    },
    removing: {
      entry: {
        type: 'remove',
        params: ({ context: { lostMachines = [] } }) => ({ lostMachines }),
      },
      always: [
        { guard: 'isToKeep', target: 'released', actions: 'restart' },
        { guard: 'isLeftAlone', target: 'gone' },
      ],
      after: { again: { target: 'removing', reenter: true, actions: 'tryAgain' } },
      on: {
        'volume.removed': 'gone',
        'volume.stuck': { guard: 'isNewTrouble', actions: [{ type: 'note', params: failed }, 'stumble'] },
      },
    },
    gone: { entry: 'letGo', type: 'final' },
  },
});
