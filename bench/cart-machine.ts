// The kind of the `idle-actors` benchmark: a cart that waits for a message, or for a reminder in a week.
import { assign, createMachine } from 'xstate';
import { defineKind } from '../library/actors/index.ts';

const WEEK_MS = 7 * 24 * 3_600_000;

export const cartMachine = createMachine({
  context: { items: 0 },
  initial: 'open',
  on: { add: { actions: assign({ items: ({ context }) => context.items + 1 }) }, leave: '.left' },
  states: { open: {}, left: { after: { [WEEK_MS]: 'open' } } },
});

export const Cart = defineKind({ kind: 'Cart', machine: cartMachine });
