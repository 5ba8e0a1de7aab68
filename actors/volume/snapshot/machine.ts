// State machine of a VolumeSnapshot. It creates a content or binds the one that it names, mirrors the content's status,
// and deletes the content on deletion if the deletion policy is Delete. `next-event.ts` computes its events. Pure.

import { assign, setup } from 'xstate';
import { backOff } from '../../../schemas/back-off.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { VolumeSnapshot } from '../../../schemas/volume/snapshot.ts';
import { effect } from '../../machines/index.ts';
import { eventOf } from '../../resources/index.ts';
import type { PendingReason } from '../claim/events.ts';
import {
  isBeingDeleted,
  isProtectedBy,
  releaseProtection,
  SNAPSHOT_PROTECTION,
  withProtection,
} from '../finalizers.ts';
import type { ObservedContent, SnapshotEvent, SnapshotPlan } from './events.ts';
import { contentNameFor } from './object.ts';
import { creatingSnapshotEvents, statusChangeEvents } from './progress-events.ts';

export interface SnapshotContext {
  readonly object: VolumeSnapshot;
  /** Why the snapshot is pending. */
  readonly pendingReason?: PendingReason;
  /** Time at which `pendingReason` was last set, in RFC 3339. */
  readonly pendingSince?: string;
  /** The content that the snapshot is binding or creating. */
  readonly contentToBind?: { readonly content: string; readonly plan?: SnapshotPlan };
  /** Name of the bound content. */
  readonly content?: string;
  /** The last observed status of the content. */
  readonly contentStatus?: ObservedContent;
  /** Number of times that the current state has repeated its effect. */
  readonly retries: number;
}

type Event<Type extends SnapshotEvent['type']> = Extract<SnapshotEvent, { type: Type }>;

const bindFailedEvent = ({ message }: Event<'snapshot.refused'>): PendingReason => ({
  type: 'Warning',
  reason: 'SnapshotBindFailed',
  message: `Snapshot failed to bind VolumeSnapshotContent, ${message}`,
});

export const snapshotMachine = setup({
  types: { context: {} as SnapshotContext, events: {} as SnapshotEvent, tags: {} as 'settled' },
  actions: {
    bind: effect<NonNullable<SnapshotContext['contentToBind']>>(),
    /** Deletes the content. */
    drop: effect(),
    /** Records the notes as Events. */
    report: effect<{ notes: readonly PendingReason[] }>(),
    protect: assign({ object: ({ context }) => withProtection(SNAPSHOT_PROTECTION, context.object) }),
    unprotect: assign({
      object: ({ context, event }) => releaseProtection(SNAPSHOT_PROTECTION, context.object, event.at),
    }),
    assignClass: assign({
      object: ({ context: { object }, event }) => {
        const { name: volumeSnapshotClassName } = eventOf(event, 'snapshot.classed');
        return { ...object, spec: { ...object.spec!, volumeSnapshotClassName } };
      },
    }),
    storePendingReason: assign(({ event }) => {
      const { pendingReason, at } = eventOf(event, 'snapshot.waits');
      return { pendingReason, pendingSince: timestamp(at) };
    }),
    planContent: assign(({ context, event }) => {
      const { plan } = eventOf(event, 'snapshot.take');
      return { contentToBind: { content: contentNameFor(context.object), plan } };
    }),
    selectContent: assign(({ event }) => {
      const { content } = eventOf(event, 'snapshot.match');
      return { contentToBind: { content } };
    }),
    storeBinding: assign(({ event }) => {
      const { content } = eventOf(event, 'snapshot.bound');
      return {
        content,
        contentToBind: undefined,
        pendingReason: undefined,
        pendingSince: undefined,
        retries: 0,
      };
    }),
    recordFailure: assign(({ context, event }) => {
      const pendingReason = bindFailedEvent(eventOf(event, 'snapshot.refused'));
      return {
        pendingReason,
        pendingSince: timestamp(event.at),
        contentToBind: undefined,
        retries: context.retries + 1,
      };
    }),
    storeContentStatus: assign({
      contentStatus: ({ event }) => eventOf(event, 'snapshot.seen').contentStatus,
    }),
    countRetry: assign({ retries: ({ context }) => context.retries + 1 }),
  },
  guards: {
    hasReasonChanged: ({ context, event }) => {
      const { reason, message } = eventOf(event, 'snapshot.waits').pendingReason;
      return reason !== context.pendingReason?.reason || message !== context.pendingReason.message;
    },
    isTerminating: ({ context }) => isBeingDeleted(context.object),
    isForced: ({ context }) =>
      isBeingDeleted(context.object) && !isProtectedBy(SNAPSHOT_PROTECTION, context.object),
  },
  delays: { again: ({ context }) => backOff(context.retries, 1_000, 60_000) },
}).createMachine({
  id: 'volumesnapshot',
  context: { object: { metadata: {} } as VolumeSnapshot, retries: 0 },
  initial: 'pending',
  on: {
    // Removing the finalizer forces the deletion, even if a volume is being restored from the snapshot.
    'object.changed': [{ guard: 'isForced', target: '.gone' }, { actions: 'protect' }],
    'object.created': { actions: 'protect' },
    'object.deleted': '.terminating',
    'snapshot.waits': {
      guard: 'hasReasonChanged',
      actions: [
        { type: 'report', params: ({ event }) => ({ notes: [event.pendingReason] }) },
        'storePendingReason',
      ],
    },
  },
  states: {
    pending: {
      tags: 'settled',
      on: {
        'snapshot.classed': { actions: 'assignClass' },
        'snapshot.take': {
          target: 'binding',
          actions: [
            { type: 'report', params: ({ context }) => ({ notes: creatingSnapshotEvents(context.object) }) },
            'planContent',
          ],
        },
        'snapshot.match': { target: 'binding', actions: 'selectContent' },
      },
    },
    // If the snapshot is deleted meanwhile, the content detects that and cleans itself up.
    binding: {
      entry: { type: 'bind', params: ({ context }) => context.contentToBind! },
      after: { again: { target: 'binding', reenter: true, actions: 'countRetry' } },
      on: {
        'snapshot.bound': { target: 'bound', actions: 'storeBinding' },
        'snapshot.refused': {
          target: 'backingOff',
          actions: [
            { type: 'report', params: ({ event }) => ({ notes: [bindFailedEvent(event)] }) },
            'recordFailure',
          ],
        },
      },
    },
    backingOff: { after: { again: 'pending' } },
    bound: {
      tags: 'settled',
      on: {
        'snapshot.seen': {
          actions: [
            {
              type: 'report',
              params: ({ context, event }) => ({
                notes: statusChangeEvents(context.object, context.contentStatus, event.contentStatus),
              }),
            },
            'storeContentStatus',
          ],
        },
      },
    },
    terminating: {
      tags: 'settled',
      entry: 'drop',
      on: {
        'snapshot.look': { target: 'terminating', reenter: true, actions: 'countRetry' },
        'snapshot.free': 'gone',
        'object.deleted': {},
      },
    },
    gone: { entry: 'unprotect', type: 'final' },
  },
});
