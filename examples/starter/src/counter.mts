// The kind. There is one counter for each ID, and its first call creates it.
import { defineHandlers } from 'troupe/actors';
import { z } from 'zod';

export const Counter = defineHandlers({
  kind: 'Counter',
  state: { count: 0 },
  // The methods that the page may call, with their inputs
  inputs: { increment: z.void(), decrement: z.void() },
  mutations: {
    increment: ({ state }) => ++state.count,
    decrement({ state, refuse }) {
      if (state.count === 0) refuse('the counter is already at zero');
      return --state.count;
    },
  },
  // What the page may see
  publicState: ({ count }) => ({ count }),
});
