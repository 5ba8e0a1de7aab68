// State machine of a VolumeSnapshot. It creates a content or binds the one that it names, mirrors the content's status,
// and deletes the content on deletion if the deletion policy is Delete. `next.ts` computes its events. Pure.

import { assign, setup } from 'xstate';
import { backOff } from '../../../schemas/back-off.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { VolumeSnapshot } from '../../../schemas/volume/snapshot.ts';
import { effect, eventOf } from '../../kernel/registry/machine-types.ts';
import type { Waits } from '../claim/events.ts';
import { isEnding, isProtectedBy, letGo, protectedBy, SNAPSHOT_PROTECTION } from '../finalizers.ts';
import type { Seen, SnapshotEvent, SnapshotOrder } from './events.ts';
import { begun, newsOf } from './news.ts';
import { contentNameFor } from './object.ts';

export interface SnapshotContext {
  readonly object: VolumeSnapshot;
  /** Why the snapshot is pending. */
  readonly waits?: Waits;
  /** Time at which `waits` was last set, in RFC 3339. */
  readonly since?: string;
  /** The content that the snapshot is binding or creating. */
  readonly asks?: { readonly content: string; readonly order?: SnapshotOrder };
  /** Name of the bound content. */
  readonly content?: string;
  readonly seen?: Seen;
  /** Number of times that the current state has repeated its effect. */
  readonly repeats: number;
}

type Event<Type extends SnapshotEvent['type']> = Extract<SnapshotEvent, { type: Type }>;

const failed = ({ message }: Event<'snapshot.refused'>): Waits => ({
  type: 'Warning',
  reason: 'SnapshotBindFailed',
  message: `Snapshot failed to bind VolumeSnapshotContent, ${message}`,
});

export const snapshotMachine = setup({
  types: { context: {} as SnapshotContext, events: {} as SnapshotEvent, tags: {} as 'settled' },
  actions: {
    bind: effect<NonNullable<SnapshotContext['asks']>>(),
    drop: effect(),
    report: effect<{ notes: readonly Waits[] }>(),
    protect: assign({ object: ({ context }) => protectedBy(SNAPSHOT_PROTECTION, context.object) }),
    letGo: assign({ object: ({ context, event }) => letGo(SNAPSHOT_PROTECTION, context.object, event.at) }),
    classify: assign({
      object: ({ context: { object }, event }) => {
        const { name: volumeSnapshotClassName } = eventOf(event, 'snapshot.classed');
        return { ...object, spec: { ...object.spec!, volumeSnapshotClassName } };
      },
    }),
    keepWhy: assign(({ event }) => {
      const { waits, at } = eventOf(event, 'snapshot.waits');
      return { waits, since: timestamp(at) };
    }),
    order: assign(({ context, event }) => {
      const { order } = eventOf(event, 'snapshot.take');
      return { asks: { content: contentNameFor(context.object), order } };
    }),
    ask: assign(({ event }) => {
      const { content } = eventOf(event, 'snapshot.match');
      return { asks: { content } };
    }),
    take: assign(({ event }) => {
      const { content } = eventOf(event, 'snapshot.bound');
      return { content, asks: undefined, waits: undefined, since: undefined, repeats: 0 };
    }),
    fail: assign(({ context, event }) => {
      const waits = failed(eventOf(event, 'snapshot.refused'));
      return { waits, since: timestamp(event.at), asks: undefined, repeats: context.repeats + 1 };
    }),
    see: assign({ seen: ({ event }) => eventOf(event, 'snapshot.seen').seen }),
    repeat: assign({ repeats: ({ context }) => context.repeats + 1 }),
  },
  guards: {
    isNews: ({ context, event }) => {
      const { reason, message } = eventOf(event, 'snapshot.waits').waits;
      return reason !== context.waits?.reason || message !== context.waits.message;
    },
    isEnding: ({ context }) => isEnding(context.object),
    isForced: ({ context }) =>
      isEnding(context.object) && !isProtectedBy(SNAPSHOT_PROTECTION, context.object),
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
      guard: 'isNews',
      actions: [{ type: 'report', params: ({ event }) => ({ notes: [event.waits] }) }, 'keepWhy'],
    },
  },
  states: {
    pending: {
      tags: 'settled',
      on: {
        'snapshot.classed': { actions: 'classify' },
        'snapshot.take': {
          target: 'binding',
          actions: [{ type: 'report', params: ({ context }) => ({ notes: begun(context.object) }) }, 'order'],
        },
        'snapshot.match': { target: 'binding', actions: 'ask' },
      },
    },
    // If the snapshot is deleted meanwhile, the content detects that and cleans itself up.
    binding: {
      entry: { type: 'bind', params: ({ context }) => context.asks! },
      after: { again: { target: 'binding', reenter: true, actions: 'repeat' } },
      on: {
        'snapshot.bound': { target: 'bound', actions: 'take' },
        'snapshot.refused': {
          target: 'backingOff',
          actions: [{ type: 'report', params: ({ event }) => ({ notes: [failed(event)] }) }, 'fail'],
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
              params: ({ context, event }) => ({ notes: newsOf(context.object, context.seen, event.seen) }),
            },
            'see',
          ],
        },
      },
    },
    terminating: {
      tags: 'settled',
      entry: 'drop',
      on: {
        'snapshot.look': { target: 'terminating', reenter: true, actions: 'repeat' },
        'snapshot.free': 'gone',
        'object.deleted': {},
      },
    },
    gone: { entry: 'letGo', type: 'final' },
  },
});
