// Actions, guards and delays of the PersistentVolumeClaim machine. The statechart is in machine.ts.
//
// Events: `claim.classed` assigns the default class, `claim.passedOn` hands provisioning over to another node, and
// `claim.unmade` reports that the provisioning node was deleted. `claim.unprovisioned` and `claim.unexpanded` report
// failures. The delay `again` retries an effect, and `later` is the backoff after failed provisioning.

import { assign, setup } from 'xstate';
import { backOff } from '../../../schemas/back-off.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import { type EventDetails, effect } from '../../machines/index.ts';
import { eventOf } from '../../resources/index.ts';
import {
  CLAIM_PROTECTION,
  isBeingDeleted,
  isProtectedBy,
  releaseProtection,
  withProtection,
} from '../finalizers.ts';
import { requestsMoreThan } from '../fit.ts';
import { FORCE_DETACH_MS } from '../persistent-volume/attachments.ts';
import type { ClaimEvent, PendingReason, ProvisionPlan } from './events.ts';
import {
  withBoundVolume,
  withClass,
  withDelegation,
  withoutSelectedNode,
  withProvisioner,
} from './object.ts';
import { type ResizerStatus, resizerStatusOf } from './resizer.ts';

export interface ClaimContext {
  readonly object: VolumeClaim;
  /** Why the claim is pending. */
  readonly waits?: PendingReason;
  /** The volume that the claim is binding. */
  readonly asks?: string;
  /** The provisioning that is in progress. */
  readonly order?: ProvisionPlan;
  /** Nodes on which provisioning failed recently. The scheduler places the claim's pods elsewhere. */
  readonly failedOn?: readonly string[];
  /** Capacity and access modes of the bound volume. Undefined before binding. */
  readonly has?: {
    readonly capacity: Readonly<Record<string, string>>;
    readonly accessModes: readonly string[];
  };
  /** Time since which a file system resize has been waiting for pods to release the volume, in epoch milliseconds. */
  readonly waitsForRoomSince?: number;
  /** The claim was annotated for an external provisioner, with this selected node. */
  readonly delegation?: { readonly node?: string };
  /** The progress that an external resizer reported. */
  readonly resizer?: ResizerStatus;
  /** The last expansion error. */
  readonly trouble?: string;
  /** True when the claim has lost its volume. */
  readonly isLost?: boolean;
  /** Consecutive failed attempts to provision a volume. */
  readonly attempts: number;
  /** Number of times that the current state has repeated its effect. */
  readonly repeats: number;
  /** The value of `repeats` at which provisioning was last handed over to another node. */
  readonly passedOnAt?: number;
  /** The provisioning node's Node has been missing from `since` until retry number `repeats`, without interruption. */
  readonly missing?: { readonly since: number; readonly repeats: number };
}

export const claimSetup = setup({
  types: { context: {} as ClaimContext, events: {} as ClaimEvent, tags: {} as 'settled' },
  actions: {
    bind: effect<{ volume: string }>(),
    provision: effect<{ order: ProvisionPlan; repeats: number; isFirst: boolean }>(),
    expand: effect<{ volume: string; resizeStatus?: string }>(),
    checkUses: effect(),
    note: effect<EventDetails>(),
    announce: effect<{ fact: string; volume: string }>(),
    protect: assign({ object: ({ context }) => withProtection(CLAIM_PROTECTION, context.object) }),
    unprotect: assign({
      object: ({ context, event }) => releaseProtection(CLAIM_PROTECTION, context.object, event.at),
    }),
    /** Also clears `failedOn`: no pod was scheduled to another node, so all nodes are eligible again. */
    storePendingReason: assign({
      waits: ({ event }) => eventOf(event, 'claim.waits').waits,
      failedOn: undefined,
    }),
    assignClass: assign({
      object: ({ context, event }) => withClass(context.object, eventOf(event, 'claim.classed').name),
    }),
    selectVolume: assign({
      asks: ({ event }) => eventOf(event, 'claim.match', 'claim.provisioned').volume,
      order: undefined,
      attempts: 0,
    }),
    storePlan: assign(({ context, event }) => {
      const { order } = eventOf(event, 'claim.provision');
      const failedOn = context.failedOn?.filter((node) => node !== order.node);
      return {
        order,
        object: withProvisioner(context.object, order),
        failedOn,
        repeats: 0,
        missing: undefined,
        passedOnAt: undefined,
      };
    }),
    delegate: assign({
      object: ({ context, event }) => withDelegation(context.object, eventOf(event, 'claim.delegate')),
      delegation: ({ event }) => ({ node: eventOf(event, 'claim.delegate').node }),
    }),
    endDelegation: assign(({ context: { object, delegation, failedOn = [], attempts } }) => ({
      object: withoutSelectedNode(object),
      ...(delegation?.node && { failedOn: [...failedOn, delegation.node] }),
      delegation: undefined,
      waits: undefined,
      attempts: attempts + 1,
    })),
    storeResizerStatus: assign({ resizer: ({ context }) => resizerStatusOf(context.object), repeats: 0 }),
    storeBinding: assign(({ context, event }) => {
      const { volume, capacity, accessModes } = eventOf(event, 'claim.bound');
      const object = withBoundVolume(context.object, volume);
      const done = { asks: undefined, waits: undefined, failedOn: undefined, isLost: undefined };
      return { object, has: { capacity, accessModes }, ...done, attempts: 0, repeats: 0 };
    }),
    storeCapacity: assign(({ context, event }) => {
      const { storage } = eventOf(event, 'claim.expanded');
      const has = { ...context.has!, capacity: { ...context.has!.capacity, storage } };
      return { has, repeats: 0, waitsForRoomSince: undefined, trouble: undefined, resizer: undefined };
    }),
    markResizePending: assign({ waitsForRoomSince: ({ event }) => event.at }),
    recordExpansionError: assign({ trouble: ({ event }) => eventOf(event, 'claim.unexpanded').message }),
    markLost: assign({ isLost: true }),
    clearSelection: assign({ asks: undefined, order: undefined }),
    recordFailure: assign(({ context: { object, order, failedOn = [], attempts } }) => ({
      object: withoutSelectedNode(object),
      ...(order && { failedOn: [...failedOn, order.node] }),
      order: undefined,
      waits: undefined,
      attempts: attempts + 1,
    })),
    handOver: assign(({ context, event }) => {
      const { node } = eventOf(event, 'claim.passedOn');
      return { order: { ...context.order!, node, isChosen: false }, passedOnAt: context.repeats };
    }),
    markNodeMissing: assign(({ context: { missing, repeats }, event }) => {
      const isStillMissing = missing !== undefined && missing.repeats >= repeats - 1;
      return { missing: { since: isStillMissing ? missing.since : event.at, repeats } };
    }),
    countRetry: assign({ repeats: ({ context }) => context.repeats + 1 }),
  },
  guards: {
    hasReasonChanged: ({ context, event }) => {
      const { reason, message } = eventOf(event, 'claim.waits').waits;
      return reason !== context.waits?.reason || message !== context.waits.message;
    },
    /** Ignores a late reply from a volume that the claim is no longer binding. */
    isSelectedVolume: ({ context, event }) =>
      eventOf(event, 'claim.bound', 'claim.refused').volume === context.asks,
    /** The refusal is for the current volume, and the claim was bound before. */
    isRebindRefused: ({ context, event }) =>
      context.has !== undefined && eventOf(event, 'claim.refused').volume === context.asks,
    /** Ignores a late reply from a node that is no longer the provisioner. */
    isFromProvisioner: ({ context, event }) => {
      const { node } = eventOf(event, 'claim.unprovisioned', 'claim.unmade');
      return node === context.order?.node;
    },
    isFirstHandover: ({ context: { order, repeats, passedOnAt }, event }) =>
      eventOf(event, 'claim.passedOn').from === order?.node && passedOnAt !== repeats,
    isCurrentHandover: ({ context, event }) => eventOf(event, 'claim.passedOn').from === context.order?.node,
    /** Waits, because the agent of a running computer recreates its deleted Node once its pods have terminated. */
    hasNodeTimedOut: ({ context: { order, missing, repeats }, event }) =>
      eventOf(event, 'claim.unmade').node === order?.node &&
      missing?.repeats === repeats - 1 &&
      event.at - missing.since >= FORCE_DETACH_MS,
    isTerminating: ({ context }) => isBeingDeleted(context.object),
    isForced: ({ context }) =>
      isBeingDeleted(context.object) && !isProtectedBy(CLAIM_PROTECTION, context.object),
    isDelegated: ({ context }) => context.delegation !== undefined,
    isFirstWait: ({ context }) => context.waitsForRoomSince === undefined,
    isNewExpansionError: ({ context, event }) =>
      eventOf(event, 'claim.unexpanded').message !== context.trouble,
    /** The claim requests more than its current capacity. */
    isTooSmall: ({ context }) => requestsMoreThan(context.object.spec!, context.has?.capacity),
  },
  delays: {
    again: ({ context }) => backOff(context.repeats, 1_000, 60_000),
    later: ({ context }) => backOff(context.attempts, 1_000, 300_000),
  },
});
