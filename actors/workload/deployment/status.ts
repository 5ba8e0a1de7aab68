// Builds the Kubernetes status of a Deployment. Pure.
//
// `sums` holds the stored pod counts over all ReplicaSets, and its `wanted` is their desired replicas.
import { timestamp } from '../../../schemas/time.ts';
import type { DeploymentStatus } from '../../../schemas/workload/deployment.ts';
import type { State } from '../../machines/index.ts';
import type { DeploymentContext } from './plan.ts';

export function deploymentStatus({ context }: State<DeploymentContext>): DeploymentStatus {
  const { sums, conditions, collisions, generation } = context;
  const counts = {
    observedGeneration: generation,
    replicas: sums.replicas,
    updatedReplicas: sums.updated,
    readyReplicas: sums.ready,
    availableReplicas: sums.available,
    unavailableReplicas: Math.max(0, sums.wanted - sums.available),
    terminatingReplicas: sums.terminating,
    collisionCount: collisions,
  };
  const shown = conditions.map(({ changedAt, updatedAt, ...condition }) => ({
    ...condition,
    lastUpdateTime: timestamp(updatedAt),
    lastTransitionTime: timestamp(changedAt),
  }));
  // As in Kubernetes, counts of zero are omitted.
  const nonZero = Object.fromEntries(Object.entries(counts).filter(([, count]) => count > 0));
  return { ...nonZero, ...(shown.length > 0 && { conditions: shown }) };
}
