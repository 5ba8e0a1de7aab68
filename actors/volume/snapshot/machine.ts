// State machine of a VolumeSnapshot. It creates a content or binds the one that it names, mirrors the content's status,
// and deletes the content on deletion if the deletion policy is Delete. `next-event.ts` computes its events. Pure.
//
// Stored names: `order` is the plan for a new content, and `seen` is the content's last observed status.
// `snapshot.classed` assigns the default class, `snapshot.look` checks whether the deletion can finish, and
// `snapshot.free` confirms it. The effect `drop` deletes the content, and `report` records its `notes` as Events. The
// delay `again` is the retry backoff.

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
  readonly waits?: PendingReason;
  /** Time at which `waits` was last set, in RFC 3339. */
  readonly since?: string;
  /** The content that the snapshot is binding or creating. */
  readonly asks?: { readonly content: string; readonly order?: SnapshotPlan };
  /** Name of the bound content. */
  readonly content?: string;
  /** The last observed status of the content. */
  readonly seen?: ObservedContent;
  /** Number of times that the current state has repeated its effect. */
  readonly repeats: number;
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
    bind: effect<NonNullable<SnapshotContext['asks']>>(),
    drop: effect(),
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
      const { waits, at } = eventOf(event, 'snapshot.waits');
      return { waits, since: timestamp(at) };
    }),
    planContent: assign(({ context, event }) => {
      const { order } = eventOf(event, 'snapshot.take');
      return { asks: { content: contentNameFor(context.object), order } };
    }),
    selectContent: assign(({ event }) => {
      const { content } = eventOf(event, 'snapshot.match');
      return { asks: { content } };
    }),
    storeBinding: assign(({ event }) => {
      const { content } = eventOf(event, 'snapshot.bound');
      return { content, asks: undefined, waits: undefined, since: undefined, repeats: 0 };
    }),
    recordFailure: assign(({ context, event }) => {
      const waits = bindFailedEvent(eventOf(event, 'snapshot.refused'));
      return { waits, since: timestamp(event.at), asks: undefined, repeats: context.repeats + 1 };
    }),
    storeContentStatus: assign({ seen: ({ event }) => eventOf(event, 'snapshot.seen').seen }),
    countRetry: assign({ repeats: ({ context }) => context.repeats + 1 }),
  },
  guards: {
    hasReasonChanged: ({ context, event }) => {
      const { reason, message } = eventOf(event, 'snapshot.waits').waits;
      return reason !== context.waits?.reason || message !== context.waits.message;
    },
    isTerminating: ({ context }) => isBeingDeleted(context.object),
    isForced: ({ context }) =>
      isBeingDeleted(context.object) && !isProtectedBy(SNAPSHOT_PROTECTION, context.object),
  },
  delays: { again: ({ context }) => backOff(context.repeats, 1_000, 60_000) },
}).createMachine({
  id: 'volumesnapshot',
  context: { object: { metadata: {} } as VolumeSnapshot, repeats: 0 },
  initial: 'pending',
  on: {
    // Removing the finalizer forces the deletion, even if a volume is being restored from the snapshot.
    'object.changed': [{ guard: 'isForced', target: '.gone' }, { actions: 'protect' }],
    'object.created': { actions: 'protect' },
    'object.deleted': '.terminating',
    'snapshot.waits': {
      guard: 'hasReasonChanged',
      actions: [{ type: 'report', params: ({ event }) => ({ notes: [event.waits] }) }, 'storePendingReason'],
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
      entry: { type: 'bind', params: ({ context }) => context.asks! },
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
                notes: statusChangeEvents(context.object, context.seen, event.seen),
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
