// Troupe's counter as a mutation.
import { defineHandlers } from '../../library/actors/index.ts';

export const Score = defineHandlers({
  kind: 'Score',
  state: { count: 0 },
  mutations: {
    add({ state }) {
      state.count += 1;
    },
  },
});
