// A Secret exists until it is deleted. A ServiceAccount token Secret also requests its token.

import { setup } from 'xstate';
import type { Secret } from '../../../schemas/secret.ts';
import { effect } from '../../machines/index.ts';
import { builtInTypes } from '../../resources/index.ts';

export const secretMachine = setup({
  types: builtInTypes<{ object: Secret }, { type: 'token.missing' }>(),
  actions: { fillToken: effect() },
}).createMachine({
  id: 'secret',
  context: ({ input }) => input,
  initial: 'present',
  states: {
    present: { tags: 'settled', on: { 'token.missing': { actions: 'fillToken' }, 'object.deleted': 'gone' } },
    gone: { type: 'final' },
  },
});
