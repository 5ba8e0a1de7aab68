// The ReplicaSet and ReplicationController kinds, which share one machine.
//
// The event `replicaset.unmade` lists the pods that could not be created.
import { podKind } from '../../../schemas/pod/kind.ts';
import { replicaSetKind } from '../../../schemas/workload/replica-set.ts';
import { replicationControllerKind } from '../../../schemas/workload/replication-controller.ts';
import { defineKind, type KindOptions } from '../../resources/index.ts';
import { limitReplicas } from '../limits.ts';
import { createWorkloadPods, deleteWorkloadPods, podFromTemplate } from '../pods.ts';
import { SetMessage } from './events.ts';
import { replicaSetMachine } from './machine.ts';
import { adoption, countedFields, observePods } from './observe.ts';
import { buildReplicaSetStatus } from './status.ts';

const shared: Omit<KindOptions<typeof replicaSetMachine>, 'schema' | 'subresources'> = {
  machine: replicaSetMachine,
  events: SetMessage,
  owns: [{ kind: podKind, summary: countedFields }],
  watches: [adoption.orphans],
  observe: observePods,
  statusOwnership: { ownConditions: ['ReplicaFailure'] },
  effects: {
    async createPods({ names }, scope) {
      const { object } = scope;
      const failed = await createWorkloadPods(
        names,
        (name) => podFromTemplate(object, name, object.spec!.template),
        scope,
      );
      return failed && { type: 'replicaset.unmade', ...failed };
    },
    deletePods: deleteWorkloadPods,
  },
};

export const ReplicationController = defineKind({
  ...shared,
  schema: replicationControllerKind,
  status(state) {
    const { terminatingReplicas: _, ...status } = buildReplicaSetStatus(state);
    return status;
  },
  admission: limitReplicas(),
  firstVersion: 2,
});

export const ReplicaSet = defineKind({
  ...shared,
  schema: replicaSetKind,
  status: buildReplicaSetStatus,
  admission: limitReplicas(),
  firstVersion: 3,
});
