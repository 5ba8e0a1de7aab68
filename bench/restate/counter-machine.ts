// Troupe's counter.
import { assign, createMachine } from 'xstate';
import { defineKind } from '../../library/actors/index.ts';

export const Counter = defineKind({
  kind: 'Counter',
  machine: createMachine({
    context: { count: 0 },
    on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
  }),
});
