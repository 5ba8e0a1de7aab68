// The decisions of a namespace: it is there until it is deleted, and then stays until nothing is in it any more. It
// never touches the world.

import { assign, setup } from 'xstate';
import { backOff } from '../../schemas/back-off.ts';
import type { Namespace } from '../../schemas/namespace.ts';
import { effect, kernelEffects, machineTypes } from '../kernel/registry/machine-types.ts';

export interface NamespaceContext {
  readonly object: Namespace;
  /** Rounds of asking what is in it to end. */
  readonly rounds?: number;
}

export const namespaceMachine = setup({
  types: machineTypes<NamespaceContext, { type: 'namespace.empty' }>(),
  actions: {
    ...kernelEffects,
    drain: effect(),
    count: assign({ rounds: ({ context }) => (context.rounds ?? 0) + 1 }),
  },
  delays: { again: ({ context }) => backOff(context.rounds ?? 0, 500, 10_000) },
}).createMachine({
  id: 'namespace',
  context: ({ input }) => input,
  initial: 'present',
  states: {
    present: {
      tags: 'settled',
      on: {
        'dependents.outdated': { actions: { type: 'writeObjects', params: ({ event }) => event } },
        'object.deleted': 'draining',
      },
    },
    // What is in it is asked to end, again and again: something may still have come in, or takes its time.
    draining: {
      entry: 'drain',
      after: { again: { target: 'draining', reenter: true, actions: 'count' } },
      on: { 'namespace.empty': 'gone' },
    },
    gone: { type: 'final' },
  },
});
