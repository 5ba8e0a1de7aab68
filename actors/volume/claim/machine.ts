// State machine of a PersistentVolumeClaim. It binds a matching volume or provisions one, and a deleted claim stays
// until no pod uses it. `next-event.ts` chooses the volume; a claim without a match stays pending indefinitely. Pure.

import { assign, setup } from 'xstate';
import { backOff } from '../../../schemas/back-off.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import type { Occurrence } from '../../kernel/registry/definition.ts';
import { effect, eventOf } from '../../kernel/registry/machine-types.ts';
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
import { withBoundVolume, withClass, withoutSelectedNode, withProvisioner } from './object.ts';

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

const recordEvent = <Event = unknown>(
  type: Occurrence['type'],
  reason: string,
  message: (event: Event, context: ClaimContext) => string,
) =>
  ({
    type: 'note',
    params: ({ context, event }: { context: ClaimContext; event: Event }): Occurrence => ({
      type,
      reason,
      message: message(event, context),
    }),
  }) as const;

const nameOf = ({ object: { metadata } }: ClaimContext) => `"${metadata.namespace}/${metadata.name}"`;
const volumeOf = ({ object: { spec } }: ClaimContext) => spec!.volumeName ?? '';

const provisioningFailed = <Event>(why: (event: Event) => string) =>
  recordEvent('Warning', 'ProvisioningFailed', (event: Event, { order }) => {
    return `failed to provision volume with StorageClass "${order?.storageClass}": ${why(event)}`;
  });

/** Transition of a bound claim that has lost its volume. */
const LOST = {
  target: 'lost',
  actions: [
    recordEvent('Warning', 'ClaimLost', ({ message }: { message: string }) => message),
    {
      type: 'announce',
      params: ({ context }: { context: ClaimContext }) => ({ fact: 'lost', volume: volumeOf(context) }),
    },
    'markLost',
  ],
} as const;

/** The volume was recreated without a claim reference, so the claim binds it again. */
const REBIND = { target: 'binding', actions: 'selectVolume' } as const;

export const claimMachine = setup({
  types: { context: {} as ClaimContext, events: {} as ClaimEvent, tags: {} as 'settled' },
  actions: {
    bind: effect<{ volume: string }>(),
    provision: effect<{ order: ProvisionPlan; repeats: number; isFirst: boolean }>(),
    expand: effect<{ volume: string }>(),
    checkUses: effect(),
    note: effect<Occurrence>(),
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
    storeBinding: assign(({ context, event }) => {
      const { volume, capacity, accessModes } = eventOf(event, 'claim.bound');
      const object = withBoundVolume(context.object, volume);
      const done = { asks: undefined, waits: undefined, failedOn: undefined, isLost: undefined };
      return { object, has: { capacity, accessModes }, ...done, attempts: 0, repeats: 0 };
    }),
    storeCapacity: assign(({ context, event }) => {
      const { storage } = eventOf(event, 'claim.expanded');
      const has = { ...context.has!, capacity: { ...context.has!.capacity, storage } };
      return { has, repeats: 0, waitsForRoomSince: undefined, trouble: undefined };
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
    /** Waits, because the agent of a running machine recreates its deleted Node once its pods have terminated. */
    hasNodeTimedOut: ({ context: { order, missing, repeats }, event }) =>
      eventOf(event, 'claim.unmade').node === order?.node &&
      missing?.repeats === repeats - 1 &&
      event.at - missing.since >= FORCE_DETACH_MS,
    isTerminating: ({ context }) => isBeingDeleted(context.object),
    isForced: ({ context }) =>
      isBeingDeleted(context.object) && !isProtectedBy(CLAIM_PROTECTION, context.object),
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
}).createMachine({
  id: 'persistentvolumeclaim',
  context: { object: { metadata: {} } as KubeObject, attempts: 0, repeats: 0 },
  initial: 'pending',
  on: {
    // Removing the finalizer forces the deletion, even if pods use the claim.
    'object.changed': [{ guard: 'isForced', target: '.gone' }, { actions: 'protect' }],
    'object.created': { actions: 'protect' },
    'object.deleted': '.terminating',
  },
  states: {
    pending: {
      tags: 'settled',
      always: { guard: 'isTerminating', target: 'terminating' },
      on: {
        'claim.match': { target: 'binding', actions: 'selectVolume' },
        'claim.provision': {
          target: 'provisioning',
          actions: [
            recordEvent('Normal', 'Provisioning', (_event, context) => {
              return `External provisioner is provisioning volume for claim ${nameOf(context)}`;
            }),
            'storePlan',
          ],
        },
        'claim.waits': {
          guard: 'hasReasonChanged',
          actions: [{ type: 'note', params: ({ event }) => event.waits }, 'storePendingReason'],
        },
        'claim.classed': { actions: 'assignClass' },
      },
    },
    // Only the volume decides the binding, since another claim may have requested it first.
    binding: {
      entry: { type: 'bind', params: ({ context }) => ({ volume: context.asks ?? '' }) },
      after: { 5000: { target: 'binding', reenter: true } },
      on: {
        'claim.bound': {
          guard: 'isSelectedVolume',
          target: 'bound',
          actions: [
            'storeBinding',
            { type: 'announce', params: ({ event }) => ({ fact: 'bound', volume: event.volume }) },
          ],
        },
        'claim.refused': [
          { guard: 'isRebindRefused', target: 'lost', actions: ['clearSelection', 'markLost'] },
          { guard: 'isSelectedVolume', target: 'pending', actions: 'clearSelection' },
        ],
      },
    },
    // Retries the same node until it reports an outcome, since another node would create a second volume. This
    // continues if the claim is deleted meanwhile; the new volume is then reclaimed as usual. Another node takes over
    // only when the driver has left this node. The driver recognizes an existing volume by its name.
    provisioning: {
      entry: {
        type: 'provision',
        params: ({ context: { order, repeats }, event }) => {
          return { order: order!, repeats, isFirst: event.type === 'claim.provision' };
        },
      },
      after: { again: { target: 'provisioning', reenter: true, actions: 'countRetry' } },
      on: {
        'object.deleted': {},
        'claim.provisioned': {
          target: 'binding',
          actions: [
            recordEvent(
              'Normal',
              'ProvisioningSucceeded',
              ({ volume }) => `Successfully provisioned volume ${volume}`,
            ),
            'selectVolume',
          ],
        },
        // Only one handover per retry takes effect immediately, so that two nodes cannot hand it back and forth in a
        // tight loop.
        'claim.passedOn': [
          { guard: 'isFirstHandover', target: 'provisioning', reenter: true, actions: 'handOver' },
          { guard: 'isCurrentHandover', actions: 'handOver' },
        ],
        'claim.unmade': [
          {
            guard: 'hasNodeTimedOut',
            target: 'backingOff',
            actions: [
              provisioningFailed(({ node }: { node: string }) => `node "${node}" no longer exists`),
              'recordFailure',
            ],
          },
          { guard: 'isFromProvisioner', actions: 'markNodeMissing' },
        ],
        'claim.unprovisioned': {
          guard: 'isFromProvisioner',
          target: 'backingOff',
          actions: [provisioningFailed(({ message }: { message: string }) => message), 'recordFailure'],
        },
      },
    },
    backingOff: {
      always: { guard: 'isTerminating', target: 'terminating' },
      after: { later: 'pending' },
    },
    bound: {
      tags: 'settled',
      always: [
        { guard: 'isTerminating', target: 'terminating' },
        { guard: 'isTooSmall', target: 'expanding' },
      ],
      on: {
        'claim.match': REBIND,
        'claim.lost': LOST,
      },
    },
    expanding: {
      entry: { type: 'expand', params: ({ context }) => ({ volume: volumeOf(context) }) },
      after: { again: { target: 'expanding', reenter: true, actions: 'countRetry' } },
      on: {
        'claim.expanded': {
          target: 'bound',
          actions: [
            recordEvent('Normal', 'VolumeResizeSuccessful', () => 'Resize volume succeeded'),
            'storeCapacity',
          ],
        },
        'claim.match': REBIND,
        'claim.lost': LOST,
        'claim.expandsLater': {
          guard: 'isFirstWait',
          actions: [
            recordEvent(
              'Normal',
              'FileSystemResizeRequired',
              () => 'Require file system resize of volume on node',
            ),
            'markResizePending',
          ],
        },
        'claim.unexpanded': {
          guard: 'isNewExpansionError',
          actions: [
            recordEvent('Warning', 'VolumeResizeFailed', ({ message }: { message: string }, context) => {
              return `resize volume "${volumeOf(context)}" failed: ${message}`;
            }),
            'recordExpansionError',
          ],
        },
      },
    },
    lost: { tags: 'settled', on: { 'claim.match': REBIND } },
    terminating: {
      tags: 'settled',
      entry: 'checkUses',
      on: {
        'claim.look': { target: 'terminating', reenter: true, actions: 'countRetry' },
        'claim.unused': 'gone',
        'object.deleted': {},
      },
    },
    gone: { entry: 'unprotect', type: 'final' },
  },
});
