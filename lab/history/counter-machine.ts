// The workload's user-defined kind: a counter. It does not deduplicate, so an event that arrives twice counts twice.
import * as t from 'io-ts';
import { assign, setup } from 'xstate';
import {
  type ActorDefinition,
  defineKind,
  machineTypes,
  type ObjectOf,
} from '../../actors/resources/index.ts';

const Spec = t.type({});
const Add = t.type({ type: t.literal('add'), writer: t.number });

interface Context {
  readonly object: ObjectOf<typeof Spec>;
  readonly count?: number;
  readonly writer?: number;
}

const machine = setup({ types: machineTypes<Context, t.TypeOf<typeof Add>>() }).createMachine({
  id: 'counter',
  context: ({ input }) => ({ object: input.object }),
  initial: 'counting',
  states: {
    counting: {
      on: {
        add: {
          actions: assign(({ context, event }) => ({
            count: (context.count ?? 0) + 1,
            writer: event.writer,
          })),
        },
      },
    },
  },
});

export const COUNTER = { group: 'history.lab.troupe.dev', version: 'v1', kind: 'HistoryCounter' } as const;
export const COUNTERS = 'historycounters';

/** A function, so that runs without the workload do not pay for validating the definition. */
export function defineCounter(): ActorDefinition {
  return defineKind({
    ...COUNTER,
    plural: COUNTERS,
    spec: Spec,
    events: Add,
    machine,
    status: ({ context: { count = 0, writer } }) => ({ count, writer }),
    columns: [{ name: 'Count', path: '.status.count' }],
  });
}
