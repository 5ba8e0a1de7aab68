// Actions, guards and delays of the PersistentVolumeClaim machine. The statechart is in machine.ts.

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
  withRestoreSource,
} from './object.ts';
import { type ResizerStatus, resizerStatusOf } from './resizer.ts';

export interface ClaimContext {
  readonly object: VolumeClaim;
  /** Why the claim is pending. */
  readonly pendingReason?: PendingReason;
  /** The volume that the claim is binding. */
  readonly selectedVolume?: string;
  /** The provisioning that is in progress. */
  readonly provisionPlan?: ProvisionPlan;
  /** Nodes on which provisioning failed recently. The scheduler places the claim's pods elsewhere. */
  readonly failedOn?: readonly string[];
  /** Capacity and access modes of the bound volume. Undefined before binding. */
  readonly boundVolume?: {
    readonly capacity: Readonly<Record<string, string>>;
    readonly accessModes: readonly string[];
  };
  /** The VolumeAttributesClass in effect: the volume's at binding, then the one that the resizer reports. */
  readonly attributesClass?: string;
  /** Time since which a file system resize has been waiting for a node, in epoch milliseconds. */
  readonly resizePendingSince?: number;
  /** A digest of the pods that used the volume when that resize was last retried at once. */
  readonly resizePods?: string;
  /** The claim was annotated for an external provisioner, with this selected node. */
  readonly delegation?: { readonly node?: string };
  /** The progress that an external resizer reported. */
  readonly resizer?: ResizerStatus;
  /** The last expansion error. */
  readonly expansionError?: string;
  /** True when the claim has lost its volume. */
  readonly isLost?: boolean;
  /** Consecutive failed attempts to provision a volume. */
  readonly attempts: number;
  /** Number of times that the current state has repeated its effect. */
  readonly retries: number;
  /** The value of `retries` at which provisioning was last handed over to another node. */
  readonly handoverRetry?: number;
  /** The provisioning node's Node has been missing from `since` until retry number `retries`, without interruption. */
  readonly missingNode?: { readonly since: number; readonly retries: number };
}

export const claimSetup = setup({
  types: { context: {} as ClaimContext, events: {} as ClaimEvent, tags: {} as 'settled' },
  actions: {
    bind: effect<{ volume: string }>(),
    provision: effect<{ provisionPlan: ProvisionPlan; retries: number; isFirst: boolean }>(),
    expand: effect<{ volume: string; resizeStatus?: string }>(),
    checkUses: effect(),
    syncSnapshots: effect(),
    note: effect<EventDetails>(),
    announce: effect<{ fact: string; volume: string }>(),
    protect: assign({ object: ({ context }) => withProtection(CLAIM_PROTECTION, context.object) }),
    unprotect: assign({
      object: ({ context, event }) => releaseProtection(CLAIM_PROTECTION, context.object, event.at),
    }),
    /** Also clears `failedOn`: no pod was scheduled to another node, so all nodes are eligible again. */
    storePendingReason: assign({
      pendingReason: ({ event }) => eventOf(event, 'claim.waits').pendingReason,
      failedOn: undefined,
    }),
    assignClass: assign({
      object: ({ context, event }) => withClass(context.object, eventOf(event, 'claim.classed').name),
    }),
    selectVolume: assign({
      selectedVolume: ({ event }) => eventOf(event, 'claim.match', 'claim.provisioned').volume,
      provisionPlan: undefined,
      attempts: 0,
    }),
    storePlan: assign(({ context, event }) => {
      const { provisionPlan } = eventOf(event, 'claim.provision');
      const failedOn = context.failedOn?.filter((node) => node !== provisionPlan.node);
      return {
        provisionPlan,
        object: withProvisioner(context.object, provisionPlan),
        failedOn,
        retries: 0,
        missingNode: undefined,
        handoverRetry: undefined,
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
      pendingReason: undefined,
      attempts: attempts + 1,
    })),
    storeResizerStatus: assign({ resizer: ({ context }) => resizerStatusOf(context.object), retries: 0 }),
    storeAttributesClass: assign({
      attributesClass: ({ context }) => context.object.status?.currentVolumeAttributesClassName,
    }),
    storeBinding: assign(({ context, event }) => {
      const { volume, capacity, accessModes, attributesClass } = eventOf(event, 'claim.bound');
      const object = withBoundVolume(context.object, volume);
      const done = {
        selectedVolume: undefined,
        pendingReason: undefined,
        failedOn: undefined,
        isLost: undefined,
      };
      return {
        object,
        boundVolume: { capacity, accessModes },
        attributesClass,
        ...done,
        attempts: 0,
        retries: 0,
      };
    }),
    storeCapacity: assign(({ context, event }) => {
      const { storage } = eventOf(event, 'claim.expanded');
      const boundVolume = {
        ...context.boundVolume!,
        capacity: { ...context.boundVolume!.capacity, storage },
      };
      return {
        boundVolume,
        retries: 0,
        resizePendingSince: undefined,
        resizePods: undefined,
        expansionError: undefined,
        resizer: undefined,
      };
    }),
    markResizePending: assign({ resizePendingSince: ({ event }) => event.at }),
    storeResizePods: assign({
      resizePods: ({ event }) => eventOf(event, 'claim.remounted').pods,
      retries: 0,
    }),
    recordExpansionError: assign({
      expansionError: ({ event }) => eventOf(event, 'claim.unexpanded').message,
    }),
    markLost: assign({ isLost: true }),
    startRestore: assign(({ context, event }) => ({
      object: withRestoreSource(context.object, eventOf(event, 'claim.restore').snapshot),
      boundVolume: undefined,
      isLost: undefined,
      failedOn: undefined,
      attempts: 0,
    })),
    clearSelection: assign({ selectedVolume: undefined, provisionPlan: undefined }),
    recordFailure: assign(({ context: { object, provisionPlan, failedOn = [], attempts } }) => ({
      object: withoutSelectedNode(object),
      ...(provisionPlan && { failedOn: [...failedOn, provisionPlan.node] }),
      provisionPlan: undefined,
      pendingReason: undefined,
      attempts: attempts + 1,
    })),
    handOver: assign(({ context, event }) => {
      const { node } = eventOf(event, 'claim.passedOn');
      return {
        provisionPlan: { ...context.provisionPlan!, node, isPodNode: false },
        handoverRetry: context.retries,
      };
    }),
    markNodeMissing: assign(({ context: { missingNode, retries }, event }) => {
      const isStillMissing = missingNode !== undefined && missingNode.retries >= retries - 1;
      return { missingNode: { since: isStillMissing ? missingNode.since : event.at, retries } };
    }),
    countRetry: assign({ retries: ({ context }) => context.retries + 1 }),
  },
  guards: {
    hasReasonChanged: ({ context, event }) => {
      const { reason, message } = eventOf(event, 'claim.waits').pendingReason;
      return reason !== context.pendingReason?.reason || message !== context.pendingReason.message;
    },
    /** Ignores a late reply from a volume that the claim is no longer binding. */
    isSelectedVolume: ({ context, event }) =>
      eventOf(event, 'claim.bound', 'claim.refused').volume === context.selectedVolume,
    /** The refusal is for the current volume, and the claim was bound before. */
    isRebindRefused: ({ context, event }) =>
      context.boundVolume !== undefined && eventOf(event, 'claim.refused').volume === context.selectedVolume,
    /** Ignores a late reply from a node that is no longer the provisioner. */
    isFromProvisioner: ({ context, event }) => {
      const { node } = eventOf(event, 'claim.unprovisioned', 'claim.unmade');
      return node === context.provisionPlan?.node;
    },
    isFirstHandover: ({ context: { provisionPlan, retries, handoverRetry }, event }) =>
      eventOf(event, 'claim.passedOn').from === provisionPlan?.node && handoverRetry !== retries,
    isCurrentHandover: ({ context, event }) =>
      eventOf(event, 'claim.passedOn').from === context.provisionPlan?.node,
    /** Waits, because the agent of a running computer recreates its deleted Node once its pods have terminated. */
    hasNodeTimedOut: ({ context: { provisionPlan, missingNode, retries }, event }) =>
      eventOf(event, 'claim.unmade').node === provisionPlan?.node &&
      missingNode?.retries === retries - 1 &&
      event.at - missingNode.since >= FORCE_DETACH_MS,
    isTerminating: ({ context }) => isBeingDeleted(context.object),
    isForced: ({ context }) =>
      isBeingDeleted(context.object) && !isProtectedBy(CLAIM_PROTECTION, context.object),
    isDelegated: ({ context }) => context.delegation !== undefined,
    isFirstWait: ({ context }) => context.resizePendingSince === undefined,
    isNewExpansionError: ({ context, event }) =>
      eventOf(event, 'claim.unexpanded').message !== context.expansionError,
    /** The claim requests more than its current capacity. */
    isTooSmall: ({ context }) => requestsMoreThan(context.object.spec!, context.boundVolume?.capacity),
  },
  delays: {
    /** The backoff before an effect is repeated. */
    again: ({ context }) => backOff(context.retries, 1_000, 60_000),
    /** The backoff after failed provisioning. */
    later: ({ context }) => backOff(context.attempts, 1_000, 300_000),
  },
});
