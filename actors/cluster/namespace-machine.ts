// State machine of a Namespace. A deleted namespace stays until it contains no objects. Pure.

import { assign, setup } from 'xstate';
import { backOff } from '../../schemas/back-off.ts';
import type { Namespace } from '../../schemas/namespace.ts';
import { effect, kernelEffects, machineTypes } from '../kernel/registry/machine-types.ts';

export interface NamespaceContext {
  readonly object: Namespace;
  /** Number of attempts to delete the namespace's objects. */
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
    // Deletes the namespace's objects repeatedly, with the backoff delay `again`, since some may be created late or be
    // slow to terminate.
    draining: {
      entry: 'drain',
      after: { again: { target: 'draining', reenter: true, actions: 'count' } },
      on: { 'namespace.empty': 'gone' },
    },
    gone: { type: 'final' },
  },
});
