// Builds the Kubernetes status of a ReplicaSet. Pure.
//
// `tally` holds the stored pod counts.
import { timestamp } from '../../../schemas/time.ts';
import type { ReplicaSetStatus } from '../../../schemas/workload/replica-set.ts';
import type { State } from '../../machines/index.ts';
import type { SetContext } from './plan.ts';

export function buildReplicaSetStatus({ context }: State<SetContext>): ReplicaSetStatus {
  const { tally, failure } = context;
  const counts = {
    fullyLabeledReplicas: tally.labelled,
    readyReplicas: tally.ready,
    availableReplicas: tally.available,
    terminatingReplicas: tally.terminating,
    observedGeneration: tally.generation,
  };
  const condition = failure && {
    type: 'ReplicaFailure',
    status: 'True' as const,
    reason: 'FailedCreate',
    message: failure.message,
    lastTransitionTime: timestamp(failure.at),
  };
  // As in Kubernetes, counts of zero are omitted, except for `replicas`.
  const nonZero = Object.fromEntries(Object.entries(counts).filter(([, count]) => count > 0));
  return { replicas: tally.replicas, ...nonZero, ...(condition && { conditions: [condition] }) };
}
