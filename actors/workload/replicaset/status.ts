// Builds the Kubernetes status of a ReplicaSet. Pure.
import { timestamp } from '../../../schemas/time.ts';
import type { ReplicaSetStatus } from '../../../schemas/workload/replica-set.ts';
import type { State } from '../../machines/index.ts';
import type { SetContext } from './plan.ts';

export function buildReplicaSetStatus({ context }: State<SetContext>): ReplicaSetStatus {
  const { counts, failure } = context;
  const optional = {
    fullyLabeledReplicas: counts.labelled,
    readyReplicas: counts.ready,
    availableReplicas: counts.available,
    terminatingReplicas: counts.terminating,
    observedGeneration: counts.generation,
  };
  const condition = failure && {
    type: 'ReplicaFailure',
    status: 'True' as const,
    reason: 'FailedCreate',
    message: failure.message,
    lastTransitionTime: timestamp(failure.at),
  };
  // As in Kubernetes, counts of zero are omitted, except for `replicas`.
  const nonZero = Object.fromEntries(Object.entries(optional).filter(([, count]) => count > 0));
  return { replicas: counts.replicas, ...nonZero, ...(condition && { conditions: [condition] }) };
}
