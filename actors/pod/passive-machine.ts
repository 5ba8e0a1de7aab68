// A Pod that is only stored. One that has a node stays until it is deleted without a grace period, as by its kubelet.
import { setup } from 'xstate';
import type { Pod } from '../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../schemas/pod/phase.ts';

export const passivePodMachine = setup({
  types: { context: {} as { object: Pod }, tags: {} as 'settled' },
  guards: {
    hasNoGracePeriod: ({ context: { object } }) =>
      !object.spec?.nodeName ||
      isTerminalPhase(object.status?.phase) ||
      object.metadata.deletionGracePeriodSeconds === 0 ||
      (object.metadata.deletionGracePeriodSeconds ?? object.spec.terminationGracePeriodSeconds) === 0,
  },
}).createMachine({
  id: 'passive',
  initial: 'present',
  context: ({ input }) => input as { object: Pod },
  states: {
    present: { tags: 'settled', on: { 'object.deleted': { guard: 'hasNoGracePeriod', target: 'gone' } } },
    gone: { type: 'final' },
  },
});
