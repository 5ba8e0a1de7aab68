// State machine of a VolumeSnapshotContent. It asks the driver to create the snapshot and waits until it is ready to
// use. When its VolumeSnapshot is gone, it deletes the snapshot unless the deletion policy is Retain. Pure.

import { assign, setup } from 'xstate';
import { backOff } from '../../../schemas/back-off.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { SnapshotContent } from '../../../schemas/volume/snapshot-content.ts';
import type { Occurrence } from '../../kernel/registry/definition.ts';
import { effect, eventOf } from '../../kernel/registry/machine-types.ts';
import { CONTENT_PROTECTION, isEnding, isProtectedBy, letGo, protectedBy } from '../finalizers.ts';
import type { ContentEvent } from './events.ts';

type Event<Type extends ContentEvent['type']> = Extract<ContentEvent, { type: Type }>;

export interface ContentContext {
  readonly object: SnapshotContent;
  /** The snapshot's status, as reported by the driver. */
  readonly taken?: Omit<Event<'content.taken'>, 'type' | 'at'>;
  /** The most recent error. */
  readonly error?: { readonly message: string; readonly time: string };
  /** Consecutive rejected attempts. */
  readonly attempts: number;
  /** Number of times that the current state has repeated its effect. */
  readonly repeats: number;
}

export const specOf = ({ spec }: SnapshotContent) => spec!;

/** Returns the driver's snapshot handle, or undefined if none is known yet. */
export function handleOf({ object, taken }: Pick<ContentContext, 'object' | 'taken'>): string | undefined {
  return taken?.handle ?? specOf(object).source.snapshotHandle;
}

/** Returns why the VolumeSnapshot cannot bind the content, or undefined if it can or is already bound. */
export function refusalFor(
  content: SnapshotContent,
  { snapshot }: Event<'content.claim'>,
): string | undefined {
  const { name } = content.metadata;
  const { volumeSnapshotRef: ref } = specOf(content);
  const isNamed = ref.namespace === snapshot.namespace && ref.name === snapshot.name;
  if (!isNamed || (ref.uid && ref.uid !== snapshot.uid)) {
    return `VolumeSnapshotContent [${name}] is bound to a different snapshot`;
  }
  return isEnding(content) ? `VolumeSnapshotContent [${name}] is being deleted` : undefined;
}

const says = (reason: string, what: string) =>
  ({
    type: 'note',
    params: ({ event }: { event: ContentEvent }): Occurrence => ({
      type: 'Warning',
      reason,
      message: `${what}: ${eventOf(event, 'content.refused', 'content.stuck').message}`,
    }),
  }) as const;
const UNTAKEN = [says('SnapshotCreationFailed', 'Failed to create snapshot'), 'stumble'] as const;
/** Records each distinct error once, not on every retry. */
const STILL_UNTAKEN = { guard: 'isNewTrouble', actions: UNTAKEN } as const;

export const contentMachine = setup({
  types: { context: {} as ContentContext, events: {} as ContentEvent, tags: {} as 'settled' },
  actions: {
    take: effect<{ repeats: number }>(),
    verify: effect(),
    remove: effect<{ handle: string }>(),
    note: effect<Occurrence>(),
    protect: assign({ object: ({ context }) => protectedBy(CONTENT_PROTECTION, context.object) }),
    letGo: assign({ object: ({ context, event }) => letGo(CONTENT_PROTECTION, context.object, event.at) }),
    bind: assign({
      object: ({ context: { object }, event }) => {
        const { uid } = eventOf(event, 'content.claim').snapshot;
        const volumeSnapshotRef = { ...specOf(object).volumeSnapshotRef, uid };
        return { ...object, spec: { ...object.spec!, volumeSnapshotRef } };
      },
    }),
    keep: assign(({ event }) => {
      const { type: _type, at: _at, ...taken } = eventOf(event, 'content.taken');
      return { taken, error: undefined, attempts: 0 };
    }),
    stumble: assign({
      error: ({ event }) => ({
        message: eventOf(event, 'content.refused', 'content.stuck').message,
        time: timestamp(event.at),
      }),
    }),
    fail: assign({ attempts: ({ context }) => context.attempts + 1 }),
    repeat: assign({ repeats: ({ context }) => context.repeats + 1 }),
    restart: assign({ repeats: 0 }),
  },
  guards: {
    isEnding: ({ context }) => isEnding(context.object),
    isForced: ({ context }) => isEnding(context.object) && !isProtectedBy(CONTENT_PROTECTION, context.object),
    isNothing: ({ context }) => isEnding(context.object) && handleOf(context) === undefined,
    isUnready: ({ context }) => context.taken?.isReady !== true,
    saysReady: ({ event }) => eventOf(event, 'content.taken').isReady,
    mayHave: ({ context, event }) =>
      refusalFor(context.object, eventOf(event, 'content.claim')) === undefined,
    isToRemove: ({ context }) => specOf(context.object).deletionPolicy === 'Delete',
    isToKeep: ({ context }) => specOf(context.object).deletionPolicy !== 'Delete',
    isNewTrouble: ({ context, event }) =>
      eventOf(event, 'content.refused', 'content.stuck').message !== context.error?.message,
  },
  delays: {
    again: ({ context }) => backOff(context.repeats, 1_000, 60_000),
    later: ({ context }) => backOff(context.attempts, 1_000, 300_000),
  },
}).createMachine({
  id: 'volumesnapshotcontent',
  context: { object: { metadata: {} } as SnapshotContent, attempts: 0, repeats: 0 },
  initial: 'taking',
  on: {
    // Removing the finalizer forces the deletion, even if the snapshot remains in the storage backend.
    'object.changed': [{ guard: 'isForced', target: '.gone' }, { actions: 'protect' }],
    'object.created': { actions: 'protect' },
    'content.claim': { guard: 'mayHave', actions: 'bind' },
  },
  states: {
    // Retries the driver until it reports an outcome, even if the object is deleted meanwhile. A snapshot that was
    // created is then deleted.
    taking: {
      entry: { type: 'take', params: ({ context }) => ({ repeats: context.repeats }) },
      after: { again: { target: 'taking', reenter: true, actions: 'repeat' } },
      on: {
        'content.taken': [
          { guard: 'isEnding', target: 'verifying', actions: ['keep', 'restart'] },
          { target: 'ready', actions: ['keep', 'restart'] },
        ],
        'content.refused': { target: 'backingOff', actions: [...UNTAKEN, 'fail', 'restart'] },
        'content.stuck': STILL_UNTAKEN,
      },
    },
    backingOff: {
      always: [
        { guard: 'isNothing', target: 'gone' },
        { guard: 'isEnding', target: 'verifying' },
      ],
      after: { later: 'taking' },
    },
    ready: {
      tags: 'settled',
      always: { guard: 'isUnready', target: 'preparing' },
      on: { 'object.deleted': 'verifying', 'content.look': 'verifying' },
    },
    preparing: {
      entry: { type: 'take', params: ({ context }) => ({ repeats: context.repeats }) },
      after: { again: { target: 'preparing', reenter: true, actions: 'repeat' } },
      on: {
        'object.deleted': 'verifying',
        'content.look': 'verifying',
        'content.taken': [
          { guard: 'saysReady', target: 'ready', actions: ['keep', 'restart'] },
          { actions: 'keep' },
        ],
        'content.refused': STILL_UNTAKEN,
        'content.stuck': STILL_UNTAKEN,
      },
    },
    // The view may lag, so the snapshot is deleted only after the store confirms that its VolumeSnapshot is gone.
    verifying: {
      entry: 'verify',
      after: { 5000: { target: 'verifying', reenter: true } },
      on: {
        'content.kept': 'ready',
        'content.free': [
          { guard: 'isToRemove', target: 'removing' },
          { guard: 'isEnding', target: 'gone' },
          { target: 'ready' },
        ],
      },
    },
    removing: {
      entry: { type: 'remove', params: ({ context }) => ({ handle: handleOf(context)! }) },
      always: { guard: 'isToKeep', target: 'verifying', actions: 'restart' },
      after: { again: { target: 'removing', reenter: true, actions: 'repeat' } },
      on: {
        'content.removed': 'gone',
        'content.stuck': {
          guard: 'isNewTrouble',
          actions: [says('SnapshotDeleteError', 'Failed to delete snapshot'), 'stumble'],
        },
      },
    },
    gone: { entry: 'letGo', type: 'final' },
  },
});
