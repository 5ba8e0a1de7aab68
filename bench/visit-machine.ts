// The kind of the `actor-soak` benchmark: a visit that keeps the last page that it saw, and deletes itself at its end.
import { assign, createMachine } from 'xstate';
import { defineKind, deleteSelf } from '../library/actors/index.ts';

export const Visit = defineKind({
  kind: 'Visit',
  machine: createMachine({
    context: { page: '' },
    initial: 'open',
    states: {
      open: { on: { view: { actions: assign({ page: ({ event }) => String(event.page) }) }, leave: 'left' } },
      left: { entry: deleteSelf() },
    },
  }),
});
