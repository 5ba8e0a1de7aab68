// State machine of a NatsStream, NatsConsumer or NatsBucket. Every call to JetStream is the effect of a reconcile, and
// a reconcile waits for the effects of the one before, so a deletion cannot overtake a creation.
import * as t from 'io-ts';
import { assign, enqueueActions, setup } from 'xstate';
import { DATA_LOST } from '../../../schemas/jetstream/conditions.ts';
import type { JetStreamObject } from '../../../schemas/jetstream/kinds.ts';
import { sameJson } from '../../../schemas/json.ts';
import { effect } from '../../machines/index.ts';
import { builtInTypes, kernelEffects } from '../../resources/index.ts';

/** A condition that keeps a consumer from delivering messages, and the time since which it holds. */
const Halt = t.type({ type: t.string, message: t.string, at: t.number });

const Report = t.intersection([
  t.type({ generation: t.number, reason: t.string, message: t.string }),
  t.partial({
    /** Chosen once, so that the stream is not created again in an account that appears later. */
    account: t.keyof({ Application: null, Cluster: null }),
    /** The last spec that JetStream accepted, and the fields that it set. */
    applied: t.intersection([
      t.type({ generation: t.number, fields: t.array(t.string) }),
      // Of a consumer whose spec has `opt_start_seq`.
      t.partial({ startSequence: t.number }),
    ]),
    state: t.record(t.string, t.number),
    /** The last sequence that was read, and its time. Unlike `state`, it outlasts a failed reading. */
    position: t.intersection([t.type({ sequence: t.number }), t.partial({ at: t.number })]),
    /** The last loss of data. It is reported until the spec changes. */
    loss: t.type({ message: t.string, at: t.number }),
    halts: t.array(Halt),
    /** The number of messages that have used up `max_deliver`. */
    exhausted: t.number,
    /** Since when a consumer that redelivers has had no acknowledgement after `lastAck`, and its `surplus` then. */
    unacknowledged: t.type({ since: t.number, lastAck: t.string, surplus: t.number }),
  }),
]);
export type Report = t.TypeOf<typeof Report>;

export const JetStreamEvent = t.union([
  t.type({ type: t.literal('jetstream.reported'), report: Report }),
  t.type({ type: t.literal('jetstream.removed') }),
]);
export type JetStreamEvent = t.TypeOf<typeof JetStreamEvent>;

export const READY = 'Ready';

interface Context {
  readonly object: JetStreamObject;
  readonly report?: Report;
  /** The time of the last report that changed anything. */
  readonly reportedAt: number;
  /** The time at which it last became ready or unready. */
  readonly transitionAt: number;
}

export const jetStreamMachine = setup({
  types: builtInTypes<Context, JetStreamEvent | { type: 'sync.due' }>(),
  actions: {
    note: kernelEffects.note,
    sync: effect<{ last?: Report }>(),
    remove: effect<{ last?: Report }>(),
  },
  guards: { retainsData: ({ context }) => context.object.spec!.deletionPolicy !== 'Delete' },
}).createMachine({
  id: 'jetstream',
  context: ({ input }) => ({ ...input, reportedAt: 0, transitionAt: 0 }),
  initial: 'managing',
  on: {
    'jetstream.reported': {
      guard: ({ context, event }) => !sameJson(context.report, event.report),
      actions: enqueueActions(
        ({ context: { report: last, transitionAt }, event: { report, at }, enqueue }) => {
          const { reason, message, loss, halts = [] } = report;
          const isTransition = !last || (last.reason === READY) !== (reason === READY);
          enqueue.assign({ report, reportedAt: at, transitionAt: isTransition ? at : transitionAt });
          if (reason !== READY && reason !== DATA_LOST && message !== last?.message)
            enqueue({ type: 'note', params: { type: 'Warning', reason, message } });
          if (loss && loss.at !== last?.loss?.at)
            enqueue({ type: 'note', params: { type: 'Warning', reason: DATA_LOST, message: loss.message } });
          for (const halt of halts)
            if (!last?.halts?.some(({ type }) => type === halt.type))
              enqueue({
                type: 'note',
                params: { type: 'Warning', reason: halt.type, message: halt.message },
              });
        },
      ),
    },
  },
  states: {
    managing: {
      tags: 'settled',
      on: {
        'sync.due': { actions: { type: 'sync', params: ({ context }) => ({ last: context.report }) } },
        'object.deleted': [
          { guard: 'retainsData', target: 'gone' },
          { target: 'deleting', actions: assign({ reportedAt: 0 }) },
        ],
      },
    },
    deleting: {
      tags: 'settled',
      on: {
        'sync.due': { actions: { type: 'remove', params: ({ context }) => ({ last: context.report }) } },
        'jetstream.removed': 'gone',
        'object.changed': { guard: 'retainsData', target: 'gone' },
      },
    },
    gone: { type: 'final' },
  },
});
