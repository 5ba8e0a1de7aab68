// Troupe's counter as a mutation.
import { z } from 'zod';
import { defineHandlers } from '../../library/actors/index.ts';

export const Score = defineHandlers({
  kind: 'Score',
  state: { count: 0 },
  inputs: { add: z.void() },
  mutations: {
    add({ state }) {
      state.count += 1;
    },
  },
});
