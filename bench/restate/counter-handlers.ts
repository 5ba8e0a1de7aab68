// Troupe's counter as an async handler, which is the form that Restate's counter has.
import { z } from 'zod';
import { defineHandlers } from '../../library/actors/index.ts';

export const Tally = defineHandlers({
  kind: 'Tally',
  state: { count: 0 },
  inputs: { add: z.void() },
  handlers: {
    async add({ state }) {
      state.count += 1;
    },
  },
});
