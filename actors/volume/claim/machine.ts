// State machine of a PersistentVolumeClaim. It binds a matching volume or provisions one, and a deleted claim stays
// until no pod uses it. `next-event.ts` chooses the volume; a claim without a match stays pending indefinitely. Pure.

import type { KubeObject } from '../../../schemas/object.ts';
import type { EventDetails } from '../../machines/index.ts';
import { type ClaimContext, claimSetup } from './setup-machine.ts';

export type { ClaimContext };

const recordEvent = <Event = unknown>(
  type: EventDetails['type'],
  reason: string,
  message: (event: Event, context: ClaimContext) => string,
) =>
  ({
    type: 'note',
    params: ({ context, event }: { context: ClaimContext; event: Event }): EventDetails => ({
      type,
      reason,
      message: message(event, context),
    }),
  }) as const;

const nameOf = ({ object: { metadata } }: ClaimContext) => `"${metadata.namespace}/${metadata.name}"`;
const volumeOf = ({ object: { spec } }: ClaimContext) => spec!.volumeName ?? '';

const provisioningFailed = <Event>(why: (event: Event) => string) =>
  recordEvent('Warning', 'ProvisioningFailed', (event: Event, { provisionPlan }) => {
    return `failed to provision volume with StorageClass "${provisionPlan?.storageClass}": ${why(event)}`;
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

const RESTORE = {
  target: 'pending',
  actions: [
    recordEvent(
      'Normal',
      'Restoring',
      ({ snapshot }: { snapshot: string }) => `Restoring from snapshot ${snapshot}`,
    ),
    'startRestore',
  ],
} as const;

export const claimMachine = claimSetup.createMachine({
  id: 'persistentvolumeclaim',
  context: { object: { metadata: {} } as KubeObject, attempts: 0, retries: 0 },
  initial: 'pending',
  on: {
    // Removing the finalizer forces the deletion, even if pods use the claim.
    'object.changed': [{ guard: 'isForced', target: '.gone' }, { actions: 'protect' }],
    'object.statusChanged': { actions: 'storeAttributesClass' },
    'object.created': { actions: 'protect' },
    'object.deleted': '.terminating',
    'claim.snapshotsDue': { actions: 'syncSnapshots' },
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
        // A provisioner removes the selected node if it cannot provision there. The pod then moves.
        'claim.delegate': [
          { guard: 'isDelegated', target: 'backingOff', actions: 'endDelegation' },
          { actions: 'delegate' },
        ],
        'claim.waits': {
          guard: 'hasReasonChanged',
          actions: [{ type: 'note', params: ({ event }) => event.pendingReason }, 'storePendingReason'],
        },
        'claim.classed': { actions: 'assignClass' },
        'claim.restore': RESTORE,
      },
    },
    // Only the volume decides the binding, since another claim may have requested it first.
    binding: {
      entry: { type: 'bind', params: ({ context }) => ({ volume: context.selectedVolume ?? '' }) },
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
        params: ({ context: { provisionPlan, retries }, event }) => {
          return { provisionPlan: provisionPlan!, retries, isFirst: event.type === 'claim.provision' };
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
      on: { 'claim.restore': RESTORE },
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
      entry: {
        type: 'expand',
        params: ({ context }) => ({
          volume: volumeOf(context),
          resizeStatus: context.resizer?.allocatedResourceStatuses?.storage,
        }),
      },
      after: { again: { target: 'expanding', reenter: true, actions: 'countRetry' } },
      on: {
        'object.statusChanged': {
          target: 'expanding',
          reenter: true,
          actions: ['storeResizerStatus', 'storeAttributesClass'],
        },
        'claim.expanded': {
          target: 'bound',
          actions: [
            recordEvent('Normal', 'VolumeResizeSuccessful', () => 'Resize volume succeeded'),
            'storeCapacity',
          ],
        },
        'claim.match': REBIND,
        'claim.lost': LOST,
        'claim.remounted': { target: 'expanding', reenter: true, actions: 'storeResizePods' },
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
    lost: { tags: 'settled', on: { 'claim.match': REBIND, 'claim.restore': RESTORE } },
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
