// The ReplicaSet kind.
import { podKind } from '../../../schemas/pod/kind.ts';
import { replicaSetKind } from '../../../schemas/workload/replica-set.ts';
import { defineKind } from '../../kernel/registry/define-kind.ts';
import { renameStates } from '../../kernel/registry/rename-states.ts';
import { limitReplicas } from '../limits.ts';
import { end, makePods, podOf } from '../pods.ts';
import { scale } from '../scale.ts';
import { SetTold } from './events.ts';
import { replicaSetMachine, stateFor } from './machine.ts';
import { adoption, observePods, podSummary } from './observe.ts';
import { setStatus } from './status.ts';

export const ReplicaSet = defineKind({
  schema: replicaSetKind,
  machine: replicaSetMachine,
  events: SetTold,
  owns: [{ kind: podKind, summary: podSummary }],
  watches: [adoption.orphans],
  observe: observePods,
  effects: {
    async createPods({ names }, scope) {
      const { object } = scope;
      const failed = await makePods(names, (name) => podOf(object, name, object.spec!.template), scope);
      return failed && { type: 'replicaset.unmade', ...failed };
    },
    deletePods: end,
  },
  status: setStatus,
  verbs: { scale },
  checkLimits: limitReplicas(replicaSetKind),
  upgrades: [
    renameStates({
      up: { working: 'scaling', resting: stateFor },
      down: { scaling: 'working', progressing: 'resting', available: 'resting', failing: 'resting' },
    }),
  ],
});
